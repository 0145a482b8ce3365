// Chooses where the credentials for S3 come from, and keeps them fresh (docs/operate/backup.md, "Credentials"). A
// file is read again once a minute, and whenever the credentials expire or are refused. A service is asked again before
// they expire. If that fails, the previous credentials stay in use until the server refuses them.

import { BackOffs, backOffMs, durationText, errorText, SharedRun, timeText } from '../../common/index.ts';
import { awsContainerRole, awsProfile } from './aws-roles.ts';
import { instanceRole, podRole } from './cloud-roles.ts';
import {
  type CredentialsDependencies,
  type CredentialsService,
  credentialsOf,
  fieldsOf,
  fromFields,
  fromProfile,
  profileOf,
  readText,
  requireText,
  type S3Credentials,
} from './credential-formats.ts';
import type { BucketAccess } from './s3-address.ts';

interface Loaded {
  /** Completes the words "the credentials are from". */
  readonly name: string;
  readonly credentials: S3Credentials;
}

const READ_AGAIN_MS = 60_000;
/** A service is asked this long before the credentials expire, or after half of the time that is left. */
const RENEW_EARLY_MS = 300_000;
const MAX_KEEP_MS = 3_600_000;
const MAX_FETCH_MS = 30_000;
/** A profile with one of these keys needs more than its own values. */
const INDIRECT = /^(role_arn|credential_process|credential_source|sso_\w+|login_session)$/;

export class CredentialsSource {
  /** Why the last attempt to get credentials has failed. */
  problem: string | undefined;
  readonly #access: BucketAccess;
  readonly #region: string;
  readonly #deps: CredentialsDependencies;
  #loaded: Loaded | undefined;
  /** These two times are monotonic. A refusal by the bucket causes no new attempt before the second of them. */
  #renewAtMs = Number.NEGATIVE_INFINITY;
  #quietUntilMs = Number.NEGATIVE_INFINITY;
  #failures = 0;
  readonly #fetching = new SharedRun();
  #giveUp: (() => void) | undefined;

  constructor(access: BucketAccess, region: string, deps: CredentialsDependencies) {
    this.#access = access;
    this.#region = region;
    this.#deps = deps;
  }

  /** Says where the credentials come from, whether they have expired, and why they could not be renewed. */
  get origin(): string {
    if (this.#loaded === undefined) return 'none';
    const { expiresAt } = this.#loaded.credentials;
    const expired = expiresAt <= this.#deps.clock.now() ? ` and expired at ${timeText(expiresAt)}` : '';
    return `from ${this.#loaded.name}${expired}${this.problem === undefined ? '' : ` (not renewed: ${this.problem})`}`;
  }

  /**
   * Returns the credentials, or undefined if there never were any. It waits for a service only if the present
   * credentials have expired.
   */
  async current(): Promise<S3Credentials | undefined> {
    const { clock } = this.#deps;
    if (clock.monotonic() >= this.#renewAtMs) this.#renew();
    if ((this.#loaded?.credentials.expiresAt ?? 0) <= clock.now()) await this.#fetching.current;
    return this.#loaded?.credentials;
  }

  /** Gets the credentials again, and returns whether they differ from those that were refused. */
  async hasOtherThan(refused: S3Credentials): Promise<boolean> {
    if (this.#deps.clock.monotonic() >= this.#quietUntilMs) this.#renew();
    await this.#fetching.current;
    return JSON.stringify(this.#loaded?.credentials) !== JSON.stringify(refused);
  }

  close(): void {
    this.#giveUp?.();
  }

  #renew(): void {
    const { clock } = this.#deps;
    if (this.#fetching.current !== undefined) return;
    try {
      const source = this.#choose();
      if ('fetch' in source) {
        void this.#fetching.run(() => this.#fetch(source));
        return;
      }
      this.#loaded = source;
      this.problem = undefined;
      const leftMs = source.credentials.expiresAt - clock.now();
      this.#renewAtMs = clock.monotonic() + Math.min(READ_AGAIN_MS, leftMs - READ_AGAIN_MS);
    } catch (error) {
      // A file may be half written just now, so the next request reads it again.
      this.problem = errorText(error);
    }
  }

  async #fetch({ name, fetch }: CredentialsService): Promise<void> {
    const { clock } = this.#deps;
    const givenUp = new Promise<never>((_, reject) => {
      this.#giveUp = () => reject(new Error(`no answer for ${durationText(MAX_FETCH_MS)}`));
    });
    const timer = clock.after(MAX_FETCH_MS, this.#giveUp!);
    let keepMs = 0;
    try {
      this.#loaded = { name, credentials: await Promise.race([fetch(), givenUp]) };
      this.problem = undefined;
      const leftMs = this.#loaded.credentials.expiresAt - clock.now();
      keepMs = Math.min(MAX_KEEP_MS, Math.max(leftMs - RENEW_EARLY_MS, leftMs / 2));
    } catch (error) {
      this.problem = `${name}: ${errorText(error)}`;
    }
    timer.cancel();
    // A service that hands out expired credentials is not asked more often than one that fails.
    this.#failures = keepMs > 0 ? 0 : this.#failures + 1;
    const pauseMs = backOffMs(this.#failures, BackOffs.PATIENT);
    this.#renewAtMs = clock.monotonic() + Math.max(keepMs, pauseMs);
    this.#quietUntilMs = Math.min(this.#renewAtMs, clock.monotonic() + BackOffs.PATIENT.maxMs);
  }

  /**
   * Returns the first source that is set up. If that source fails, no other source is tried, since it could give
   * another identity.
   */
  #choose(): Loaded | CredentialsService {
    const { credentialsFile, credentialsEndpoint: endpoint, instanceRole: cloud } = this.#access;
    const { env, fs } = this.#deps;
    const profile = env['AWS_PROFILE'] || 'default';
    const inFile = (text: string): S3Credentials | undefined =>
      text.startsWith('{') ? fromFields(fieldsOf(text)) : fromProfile(profileOf(text, profile));
    const required = (name: string, credentials: S3Credentials | undefined, lack: string): Loaded => {
      if (credentials === undefined) throw new Error(`${name} ${lack}`);
      return { name, credentials };
    };
    const lacksKeys = `is neither JSON with AccessKeyId and SecretAccessKey, nor has it a section [${profile}] with aws_access_key_id and aws_secret_access_key`;
    if (credentialsFile) return required(credentialsFile, inFile(requireText(fs, credentialsFile)), lacksKeys);
    if (cloud && cloud !== 'none') return instanceRole(cloud, endpoint, this.#deps);
    if (env['AWS_ACCESS_KEY_ID']) {
      const given = credentialsOf(env['AWS_ACCESS_KEY_ID'], env['AWS_SECRET_ACCESS_KEY'], env['AWS_SESSION_TOKEN']);
      return required('the environment', given, 'has no usable AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY');
    }

    const home = env['HOME'] || env['USERPROFILE'];
    const named = env['AWS_SHARED_CREDENTIALS_FILE'];
    const filepath = named || (home ? `${home}/.aws/credentials` : '');
    const configFilepath = env['AWS_CONFIG_FILE'] || (home ? `${home}/.aws/config` : '');
    const [text = '', config = ''] = [filepath, configFilepath].map((path) => path && readText(fs, path));
    const values = { ...profileOf(config, profile), ...profileOf(text, profile) };
    const aws = { env, region: this.#region, endpoint };
    const isIndirect = Object.keys(values).some((key) => INDIRECT.test(key));
    if (isIndirect && !(named && inFile(text))) return awsProfile({ profile, filepath, configFilepath }, aws);
    const keys = inFile(text) ?? fromProfile(values);
    if (keys !== undefined) return { name: inFile(text) ? filepath : configFilepath, credentials: keys };
    if (named) return required(named, inFile(requireText(fs, named)), lacksKeys);

    const role = awsContainerRole(aws) ?? podRole(endpoint, this.#deps);
    if (role !== undefined) return role;
    throw new Error(
      `set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the profile ${profile} in ~/.aws, or ` +
        "gantryBucketCredentialsFile; for an instance's role, set gantryBucketInstanceRole",
    );
  }
}

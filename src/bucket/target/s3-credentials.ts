// The credentials for S3 come from a file or from the environment, and from nowhere else. Whoever renews short-lived
// credentials writes them into the file. The file is read again once a minute, and whenever the credentials expire or
// are refused.

import { type Clock, errorText, isRecord, timeText } from '../../common/index.ts';
import { type FileSystem, readWhole } from '../../io/index.ts';
import { BucketError } from './bucket.ts';
import type { Environment } from './s3-address.ts';

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

interface Loaded {
  readonly credentials: S3Credentials;
  readonly expiresAt: number;
}

export interface CredentialsDependencies {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly env: Environment;
}

const READ_AGAIN_MS = 60_000;
const MAX_FILE_BYTES = 1024 ** 2;
/** The key's id and the session token are sent in HTTP headers, which allow only these characters. */
const PRINTABLE = /^[!-~]+$/;

export class CredentialsSource {
  readonly #deps: CredentialsDependencies;
  readonly #file: string | undefined;
  #loaded: Loaded | undefined;
  #loadedAt = 0;

  /** If `file` is given, it takes precedence over the environment. */
  constructor(file: string | undefined, deps: CredentialsDependencies) {
    this.#deps = deps;
    const ofEnvironment = deps.env['AWS_ACCESS_KEY_ID'] ? undefined : deps.env['AWS_SHARED_CREDENTIALS_FILE'];
    this.#file = file || ofEnvironment || undefined;
  }

  /** Says where the credentials come from, and whether they have expired. */
  get origin(): string {
    const expiresAt = this.#loaded?.expiresAt ?? Number.POSITIVE_INFINITY;
    const expired = expiresAt <= this.#deps.clock.now() ? ` and expired at ${timeText(expiresAt)}` : '';
    return `the credentials are from ${this.#file ?? 'the environment'}${expired}`;
  }

  /** Returns the credentials to sign with. @throws BucketError if none could ever be loaded. */
  current(): S3Credentials {
    const { clock } = this.#deps;
    const isOld = clock.monotonic() - this.#loadedAt >= READ_AGAIN_MS;
    if (this.#loaded === undefined || isOld || this.#loaded.expiresAt - clock.now() < READ_AGAIN_MS) this.#load();
    return this.#loaded!.credentials;
  }

  /** Reads the file again, and returns whether its credentials differ from those that were refused. */
  hasOtherThan(refused: S3Credentials): boolean {
    this.#load();
    return JSON.stringify(this.#loaded!.credentials) !== JSON.stringify(refused);
  }

  #load(): void {
    try {
      this.#loaded = this.#file === undefined ? this.#fromEnvironment() : this.#fromFile(this.#file);
      this.#loadedAt = this.#deps.clock.monotonic();
    } catch (error) {
      // The file may be half written just now. The previous credentials stay in use until the server refuses them.
      if (this.#loaded === undefined) throw new BucketError('refusing', `no credentials for S3: ${errorText(error)}`);
    }
  }

  #fromEnvironment(): Loaded {
    const { env } = this.#deps;
    const loaded = loadedOf(env['AWS_ACCESS_KEY_ID'], env['AWS_SECRET_ACCESS_KEY'], env['AWS_SESSION_TOKEN']);
    if (loaded !== undefined) return loaded;
    throw new Error('set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file with credentials');
  }

  #fromFile(path: string): Loaded {
    const { fs, env } = this.#deps;
    if ((fs.stat(path)?.size ?? 0) > MAX_FILE_BYTES) throw new Error(`${path} is larger than 1 MiB`);
    const bytes = readWhole(fs, path);
    if (bytes === undefined) throw new Error(`${path} does not exist`);
    // PowerShell writes UTF-16, and begins it with these two bytes.
    const text = Buffer.from(bytes)
      .toString(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf16le' : 'utf8')
      .trim();
    const profile = env['AWS_PROFILE'] || 'default';
    const isJson = text.startsWith('{');
    const loaded = isJson ? fromJson(text) : fromProfile(text, profile);
    if (loaded !== undefined) return loaded;
    const lacks = isJson
      ? 'is not JSON with AccessKeyId and SecretAccessKey'
      : `has no section [${profile}] with aws_access_key_id and aws_secret_access_key`;
    throw new Error(`${path} ${lacks}`);
  }
}

/** Reads what `aws configure export-credentials` and `aws sts assume-role` print. */
function fromJson(text: string): Loaded | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // The parser's error is dropped, because it would quote the secrets in the file.
    return undefined;
  }
  if (!isRecord(value)) return undefined;
  const fields = isRecord(value['Credentials']) ? value['Credentials'] : value;
  return loadedOf(fields['AccessKeyId'], fields['SecretAccessKey'], fields['SessionToken'], fields['Expiration']);
}

/** Reads one section of a file like ~/.aws/credentials. */
function fromProfile(text: string, profile: string): Loaded | undefined {
  const values = new Map<string, string>();
  let section = 'default';
  for (const line of text.split('\n').map((one) => one.trim())) {
    const equals = line.indexOf('=');
    if (line.startsWith('[')) section = line.slice(1, line.indexOf(']')).trim();
    else if (section === profile && equals > 0) values.set(line.slice(0, equals).trim(), line.slice(equals + 1));
  }
  return loadedOf(
    values.get('aws_access_key_id'),
    values.get('aws_secret_access_key'),
    values.get('aws_session_token'),
  );
}

function loadedOf(id: unknown, secret: unknown, token: unknown, expiration?: unknown): Loaded | undefined {
  const [accessKeyId = '', secretAccessKey = '', sessionToken = ''] = [id, secret, token].map((value) =>
    typeof value === 'string' ? value.trim() : '',
  );
  if (!PRINTABLE.test(accessKeyId) || secretAccessKey === '') return undefined;
  if (sessionToken !== '' && !PRINTABLE.test(sessionToken)) return undefined;
  return {
    credentials: { accessKeyId, secretAccessKey, ...(sessionToken === '' ? {} : { sessionToken }) },
    expiresAt: (typeof expiration === 'string' && Date.parse(expiration)) || Number.POSITIVE_INFINITY,
  };
}

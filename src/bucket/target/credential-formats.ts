// Reads credentials out of files and out of the answers of services. No error quotes what was read.

import { attempt, type Clock, decodeText, isRecord } from '../../common/index.ts';
import { type FileSystem, readWhole } from '../../io/index.ts';
import { type Environment, PRINTABLE } from './s3-address.ts';

export interface CredentialsDependencies {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly env: Environment;
}

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  /** The wall time, or Infinity. */
  readonly expiresAt: number;
}

/** A service that hands out credentials. */
export interface CredentialsService {
  /** Completes the words "the credentials are from". */
  readonly name: string;
  fetch(): Promise<S3Credentials>;
}

const MAX_FILE_BYTES = 1024 ** 2;

/** Returns undefined if there is no such file. */
export function readText(fs: FileSystem, path: string): string | undefined {
  if ((fs.stat(path)?.size ?? 0) > MAX_FILE_BYTES) throw new Error(`${path} is larger than 1 MiB`);
  const bytes = readWhole(fs, path);
  return bytes && decodeText(bytes).trim();
}

export function requireText(fs: FileSystem, path: string): string {
  const text = readText(fs, path);
  if (text === undefined) throw new Error(`${path} does not exist`);
  return text;
}

/** Returns the fields of a JSON object, together with those of the objects that the clouds wrap credentials in. */
export function fieldsOf(text: string): Record<string, unknown> {
  const flat = (value: unknown): Record<string, unknown> => {
    if (!isRecord(value)) return {};
    return Object.assign(
      {},
      value,
      ...['Response', 'Error', 'Credentials', 'credential'].map((key) => flat(value[key])),
    );
  };
  // The parser's error is dropped, because it would quote the secrets in the text.
  return attempt(() => flat(JSON.parse(text))) ?? {};
}

/** Knows the names that AWS, Alibaba, Tencent and Huawei give the fields, in that order. */
export function fromFields(fields: Record<string, unknown>): S3Credentials | undefined {
  const first = (...names: string[]): unknown => names.map((name) => fields[name]).find(Boolean);
  return credentialsOf(
    first('AccessKeyId', 'TmpSecretId', 'access'),
    first('SecretAccessKey', 'AccessKeySecret', 'TmpSecretKey', 'secret'),
    first('SessionToken', 'Token', 'SecurityToken', 'securitytoken'),
    first('Expiration', 'expires_at'),
  );
}

/** Returns the values of one profile in a file like ~/.aws/credentials or ~/.aws/config. */
export function profileOf(text: string, profile: string): Record<string, string> {
  const values = new Map<string, string>();
  let section = 'default';
  for (const line of text.split('\n').map((one) => one.trim())) {
    const equals = line.indexOf('=');
    if (line.startsWith('[')) {
      section = line
        .slice(1, line.indexOf(']'))
        .trim()
        .replace(/^profile\s+/, '');
    } else if (section === profile && equals > 0) {
      values.set(line.slice(0, equals).trim(), line.slice(equals + 1));
    }
  }
  return Object.fromEntries(values);
}

export function fromProfile(values: Record<string, string>): S3Credentials | undefined {
  return credentialsOf(values['aws_access_key_id'], values['aws_secret_access_key'], values['aws_session_token']);
}

export function credentialsOf(id: unknown, secret: unknown, token: unknown, end?: unknown): S3Credentials | undefined {
  const [accessKeyId = '', secretAccessKey = '', sessionToken = ''] = [id, secret, token].map((value) =>
    typeof value === 'string' ? value.trim() : '',
  );
  if (!PRINTABLE.test(accessKeyId) || secretAccessKey === '') return undefined;
  if (sessionToken !== '' && !PRINTABLE.test(sessionToken)) return undefined;
  const expiresAt = (typeof end === 'string' && Date.parse(end)) || Number.POSITIVE_INFINITY;
  return { accessKeyId, secretAccessKey, ...(sessionToken !== '' && { sessionToken }), expiresAt };
}

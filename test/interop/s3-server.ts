// What the real S3 servers of the suite share: their credentials, their certificate, and requests of an administrator.

import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import aws4 from 'aws4';

export const BUCKET = 'backups';
export const CREDENTIALS = { accessKeyId: 'interop', secretAccessKey: 'made-up-for-this-test' };
/** It is its own authority. */
export const CERTIFICATE: string = resolve(import.meta.dirname, '../../../test/fixtures/tls/loopback.pem');
export const CERTIFICATE_KEY: string = CERTIFICATE.replace(/pem$/, 'key');

export interface S3Server {
  readonly endpoint: string;
  /** The name of its one bucket. */
  readonly bucket: string;
  /** A file with the credentials, as `gantryBucketCredentialsFile` takes it. */
  readonly credentialsFile: string;
  /** Resolves when it stores objects. */
  writable(): Promise<void>;
  stop(): Promise<void>;
}

export interface S3ServerOptions {
  readonly isHttps?: boolean | undefined;
  /** Every object of the bucket is kept for a day, whatever is deleted. Only MinIO does this. */
  readonly hasObjectLock?: boolean | undefined;
}

/** Makes the folder, and returns the path of the file. */
export function writeCredentials(dir: string): string {
  const { accessKeyId, secretAccessKey } = CREDENTIALS;
  const path = join(dir, 'credentials');
  mkdirSync(dir, { recursive: true });
  writeFileSync(path, `[default]\naws_access_key_id=${accessKeyId}\naws_secret_access_key=${secretAccessKey}\n`);
  return path;
}

/** Makes a signed request without Gantry's client. The status is 0 if there is no answer. */
export function askS3(
  endpoint: string,
  method: string,
  path: string,
  { body = '', headers: given = {} }: { body?: string; headers?: Record<string, string> } = {},
): Promise<{ status: number; body: string }> {
  const { host, protocol } = new URL(endpoint);
  const checksum = { 'Content-MD5': createHash('md5').update(body).digest('base64') };
  const { headers } = aws4.sign(
    { service: 's3', host, method, path, body, headers: { ...given, ...checksum } },
    CREDENTIALS,
  );
  const options = { method, headers, agent: false, ca: readFileSync(CERTIFICATE), signal: AbortSignal.timeout(20_000) };
  return new Promise((answered) => {
    const failed = (): void => answered({ status: 0, body: '' });
    (protocol === 'https:' ? https : http)
      .request(endpoint + path, options, (response) => {
        text(response).then((answer) => answered({ status: response.statusCode ?? 0, body: answer }), failed);
      })
      .on('error', failed)
      .end(body);
  });
}

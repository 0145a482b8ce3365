// MinIO as a real S3 server. It listens on the loopback only, and neither looks for updates nor serves its console.

import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Child } from './child.ts';
import { untilReady } from './java-system.ts';
import {
  askS3,
  BUCKET,
  CERTIFICATE,
  CERTIFICATE_KEY,
  CREDENTIALS,
  type S3Server,
  type S3ServerOptions,
  writeCredentials,
} from './s3-server.ts';

/** The one key of its built-in key service. */
export const KMS_KEY = 'interop-key';

const RETENTION =
  '<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>' +
  '<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>';

export async function startMinio(
  minio: string,
  dir: string,
  freePort: () => Promise<number>,
  { hasObjectLock, isHttps }: S3ServerOptions = {},
): Promise<S3Server> {
  const credentialsFile = writeCredentials(dir);
  mkdirSync(join(dir, 'certs'));
  if (isHttps) {
    copyFileSync(CERTIFICATE, join(dir, 'certs/public.crt'));
    copyFileSync(CERTIFICATE_KEY, join(dir, 'certs/private.key'));
  }
  const host = `127.0.0.1:${await freePort()}`;
  const env = {
    PATH: process.env['PATH'],
    HOME: dir,
    MINIO_ROOT_USER: CREDENTIALS.accessKeyId,
    MINIO_ROOT_PASSWORD: CREDENTIALS.secretAccessKey,
    MINIO_KMS_SECRET_KEY: `${KMS_KEY}:${Buffer.alloc(32, 'k').toString('base64')}`,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
    MINIO_CALLHOME_ENABLE: 'off',
  };
  const words = ['server', '--address', host, '--certs-dir', 'certs', 'data'];
  const child = Child.server('MinIO', minio, words, { cwd: dir, env, logFile: join(dir, 'minio.log') });
  const endpoint = `${isHttps ? 'https' : 'http'}://${host}`;
  const headers = { 'x-amz-bucket-object-lock-enabled': String(hasObjectLock === true) };
  const makesBucket = async () => [200, 409].includes((await askS3(endpoint, 'PUT', `/${BUCKET}`, { headers })).status);
  await untilReady(child, 'makes a bucket', makesBucket);
  if (hasObjectLock) {
    const { status, body } = await askS3(endpoint, 'PUT', `/${BUCKET}?object-lock=`, { body: RETENTION });
    assert.equal(status, 200, body);
  }
  return { endpoint, bucket: BUCKET, credentialsFile, writable: async () => {}, stop: () => child.kill() };
}

// SeaweedFS as a real S3 server. All its parts listen on the loopback only, and it checks signatures.

import { rmSync, writeFileSync } from 'node:fs';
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

/** `freePort` returns a port whose upper neighbour is free too. A new server lets its first objects wait for 15 s. */
export async function startSeaweed(
  weed: string,
  dir: string,
  freePort: () => Promise<number>,
  { isHttps }: S3ServerOptions = {},
): Promise<S3Server> {
  const credentialsFile = writeCredentials(dir);
  const { accessKeyId: accessKey, secretAccessKey: secretKey } = CREDENTIALS;
  const identity = {
    name: 'interop',
    credentials: [{ accessKey, secretKey }],
    actions: ['Admin', 'Read', 'Write', 'List'],
  };
  writeFileSync(join(dir, 's3.json'), JSON.stringify({ identities: [identity] }));

  const words = ['server', '-s3', '-dir=.', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false'];
  words.push('-s3.config=s3.json', '-s3.port.iceberg=0', '-s3.localSocket=s3.sock', '-filer.localSocket=filer.sock');
  words.push('-master.volumeSizeLimitMB=1024', '-volume.max=100', '-volume.minFreeSpace=0');
  if (isHttps) words.push(`-s3.cert.file=${CERTIFICATE}`, `-s3.key.file=${CERTIFICATE_KEY}`);
  let port = 0;
  // Each part also makes a socket in /tmp that is named after its port. Two servers must not share it, even if each has a
  // network of its own.
  const sockets: string[] = [];
  for (const part of ['master', 'volume', 'filer', 's3']) {
    port = await freePort();
    words.push(`-${part}.port=${port}`, `-${part}.port.grpc=${port + 1}`);
    sockets.push(`/tmp/seaweedfs-${part}-grpc-${port + 1}.sock`);
  }
  const options = { cwd: dir, env: { PATH: process.env['PATH'], HOME: dir }, logFile: join(dir, 'weed.log') };
  const child = Child.server('SeaweedFS', weed, words, options);

  const endpoint = `${isHttps ? 'https' : 'http'}://127.0.0.1:${port}`;
  const statusOf = async (method: string, path: string, body = ''): Promise<number> =>
    (await askS3(endpoint, method, path, { body })).status;
  await untilReady(child, 'makes a bucket', async () => [200, 409].includes(await statusOf('PUT', `/${BUCKET}`)));
  // Small objects stay in its table of names, and so prove nothing.
  const stores = async (): Promise<boolean> => (await statusOf('PUT', `/${BUCKET}/ready`, 'x'.repeat(1 << 20))) === 200;
  return {
    endpoint,
    bucket: BUCKET,
    credentialsFile,
    writable: () => untilReady(child, 'stores', stores),
    async stop() {
      await child.kill();
      for (const socket of sockets) rmSync(socket, { force: true });
    },
  };
}

// SeaweedFS as a real S3 server. All its parts listen on the loopback only, and it checks signatures.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import aws4 from 'aws4';
import { Child } from './child.ts';
import { untilReady } from './java-system.ts';

export interface Seaweed {
  readonly endpoint: string;
  /** The name of its one bucket. */
  readonly bucket: string;
  /** A file with the credentials, as `gantryBucketCredentialsFile` takes it. */
  readonly credentialsFile: string;
  /** Resolves when it stores objects. A new server lets the first ones wait for 15 s. */
  writable(): Promise<void>;
  stop(): Promise<void>;
}

const BUCKET = 'backups';
const CREDENTIALS = { accessKeyId: 'interop', secretAccessKey: 'made-up-for-this-test' };

/** `freePort` returns a port whose upper neighbour is free too. */
export async function startSeaweed(weed: string, dir: string, freePort: () => Promise<number>): Promise<Seaweed> {
  mkdirSync(dir, { recursive: true });
  const { accessKeyId: accessKey, secretAccessKey: secretKey } = CREDENTIALS;
  const identity = {
    name: 'interop',
    credentials: [{ accessKey, secretKey }],
    actions: ['Admin', 'Read', 'Write', 'List'],
  };
  writeFileSync(join(dir, 's3.json'), JSON.stringify({ identities: [identity] }));
  const credentialsFile = join(dir, 'credentials');
  writeFileSync(credentialsFile, `[default]\naws_access_key_id=${accessKey}\naws_secret_access_key=${secretKey}\n`);

  const words = ['server', '-s3', '-dir=.', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false'];
  words.push('-s3.config=s3.json', '-s3.port.iceberg=0', '-s3.localSocket=s3.sock', '-filer.localSocket=filer.sock');
  words.push('-master.volumeSizeLimitMB=1024', '-volume.max=100', '-volume.minFreeSpace=0');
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

  const host = `127.0.0.1:${port}`;
  const statusOf = async (method: string, path: string, body = ''): Promise<number> => {
    const { headers } = aws4.sign({ service: 's3', host, method, path, body }, CREDENTIALS);
    const init = { method, headers: headers as Record<string, string>, body, signal: AbortSignal.timeout(20_000) };
    const response = await fetch(`http://${host}${path}`, init).catch(() => undefined);
    await response?.body?.cancel();
    return response?.status ?? 0;
  };
  await untilReady(child, 'makes a bucket', async () => [200, 409].includes(await statusOf('PUT', `/${BUCKET}`)));
  // Small objects stay in its table of names, and so prove nothing.
  const stores = async (): Promise<boolean> => (await statusOf('PUT', `/${BUCKET}/ready`, 'x'.repeat(1 << 20))) === 200;
  return {
    endpoint: `http://${host}`,
    bucket: BUCKET,
    credentialsFile,
    writable: () => untilReady(child, 'stores', stores),
    async stop() {
      await child.kill();
      for (const socket of sockets) rmSync(socket, { force: true });
    },
  };
}

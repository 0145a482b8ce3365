// An operator's drill against real S3 servers, with nothing but the command line: check the bucket, let files leave the
// disk, lose an object, kill the broker, verify, restore, and read every message.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { Subprocess } from '../../../src/common/subprocess.test.support.ts';
import { RequestCode } from '../../../src/remoting/index.ts';
import { Child } from '../child.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import { untilReady } from '../java-system.ts';
import { KMS_KEY, startMinio } from '../minio.ts';
import { call, isRegistered } from '../probe.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import { askS3, BUCKET, CERTIFICATE, type S3Server, type S3ServerOptions } from '../s3-server.ts';
import { startSeaweed } from '../seaweed.ts';
import { writeBrokerConf } from '../system.ts';
import { prepareProgram } from '../toolchain.ts';
import { until } from '../wait.ts';

const PREFIX = 'shop/broker-a';
/** They fill four files of the log. */
const BODIES = Array.from({ length: 200 }, (_, n) => String(n).padStart(1000, '0'));

interface Variant extends S3ServerOptions {
  readonly conf?: Record<string, string>;
  /** The broker assumes a role, and reaches the server through a proxy. */
  readonly isIndirect?: boolean;
  /** What `gantry backup check` must have found. */
  readonly found?: readonly RegExp[];
}

/** Runs `gantry` with no other variables than these, so that it finds neither credentials nor a proxy of the machine. */
function gantryWith(env: NodeJS.ProcessEnv) {
  return async (words: readonly string[], input = ''): Promise<{ isDone: boolean; out: string; text: string }> => {
    const gantry = new Subprocess(process.execPath, [GANTRY_ENTRY, ...words], { env, timeoutMs: 180_000 });
    gantry.child.stdin!.end(input);
    const isDone = (await gantry.ended) === 0;
    const { stdout, stderr } = gantry;
    return { isDone, out: stdout, text: `gantry ${words.join(' ')}\n${stdout.slice(-3000)}${stderr}` };
  };
}

/** An HTTP proxy whose tunnels lead only to `endpoint`. */
async function startProxy(endpoint: string) {
  const { host, port } = new URL(endpoint);
  const targets: string[] = [];
  const server = createServer().on('connect', ({ url = '' }, client) => {
    targets.push(url);
    if (url !== host) return void client.destroy();
    const upstream = connect(Number(port), '127.0.0.1');
    client.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(client, upstream, client, () => {});
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return { server, targets, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

async function drill(env: Env, s3: S3Server, { conf, found = [], isHttps, isIndirect }: Variant, proxyUrl?: string) {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  const [confFile, storeDir, profiles] = ['broker.conf', 'store', 'aws-config'].map((name) => join(env.dir, name)) as [
    string,
    string,
    string,
  ];
  const port = await env.freePort();
  const brokerAddr = `127.0.0.1:${port}`;
  writeFileSync(profiles, '[profile broker]\nrole_arn=arn:aws:iam::123456789012:role/backup\nsource_profile=default\n');
  const ofRole = { AWS_PROFILE: 'broker', AWS_CONFIG_FILE: profiles, AWS_SHARED_CREDENTIALS_FILE: s3.credentialsFile };
  const variables = { HOME: env.dir, NAMESRV_ADDR: namesrvAddr, HTTPS_PROXY: proxyUrl, ...(isIndirect && ofRole) };
  const trusting = { ...variables, NODE_EXTRA_CA_CERTS: CERTIFICATE };
  const ofBucket = {
    gantryBucket: `s3://${BUCKET}/${PREFIX}`,
    gantryBucketEndpoint: s3.endpoint,
    gantryBucketCredentialsEndpoint: s3.endpoint,
    gantryBucketCredentialsFile: isIndirect ? '' : s3.credentialsFile,
    gantryBucketMaxLagMillis: 1000,
    gantryLocalReservedBytes: 1,
    cleanResourceInterval: 200,
  };
  writeBrokerConf(confFile, {
    storeDir,
    smallFiles: true,
    brokerName: 'broker-a',
    port,
    namesrvAddr,
    conf: { ...ofBucket, ...conf },
  });
  const gantry = gantryWith(trusting);
  const succeed = async (words: readonly string[], input?: string): Promise<string> => {
    const { isDone, out, text } = await gantry(words, input);
    assert.ok(isDone, text);
    return out;
  };
  const start = async (name: string): Promise<Child> => {
    const options = { env: trusting, logFile: join(env.dir, `${name}.log`) };
    const child = Child.server(name, process.execPath, [GANTRY_ENTRY, 'broker', '-c', confFile], options);
    await untilReady(child, 'has a backup', async () => child.hasLogged('the backup goes to'));
    await untilReady(child, 'is registered', () => isRegistered(namesrvAddr, brokerAddr));
    return child;
  };
  const readAll = async (group: string): Promise<void> => {
    const out = await succeed(['consume', 'orders', '--group', group, '--from-start', '--count', `${BODIES.length}`]);
    assert.deepEqual(out.trim().split('\n').sort(), BODIES);
  };
  const keysUnder = async (folder: string): Promise<string[]> => {
    const { body } = await askS3(s3.endpoint, 'GET', `/${BUCKET}?list-type=2&prefix=${PREFIX}/${folder}`);
    return Array.from(body.matchAll(/<Key>(.*?)<\/Key>/g), ([, key]) => key!);
  };

  await s3.writable();
  const check = ['backup', 'check', '-c', confFile];
  if (isHttps && !isIndirect) {
    const { isDone, text } = await gantryWith(variables)(check);
    assert.ok(!isDone && text.includes('NODE_EXTRA_CA_CERTS'), text);
  }
  const checked = await succeed(check);
  for (const pattern of found) assert.match(checked, pattern);

  const lost = await start('lost');
  await succeed(['topics', 'create', 'orders']);
  await succeed(['produce', 'orders', '--quiet'], BODIES.join('\n'));
  await until('the finished files are indexed', async () => (await keysUnder('cold/log/')).length >= 3);
  for (const key of await keysUnder(`log/${'0'.repeat(20)}/`)) await askS3(s3.endpoint, 'DELETE', `/${BUCKET}/${key}`);
  const verify = ['backup', 'verify', '-c', confFile];
  await until(
    'the files have left the disk',
    async () => {
      await call(brokerAddr, RequestCode.DELETE_EXPIRED_COMMITLOG, {});
      return readdirSync(join(storeDir, 'commitlog')).length <= 2;
    },
    180_000,
  );
  assert.ok(lost.hasLogged('has been stored again'), lost.tail());
  await readAll('cold');
  await succeed(['backup', 'status']);

  await lost.kill();
  rmSync(storeDir, { recursive: true });
  await succeed(verify);
  await succeed(['restore', '-c', confFile, storeDir, '--take-over']);
  const restored = await start('restored');
  await readAll('restored');
  await succeed(['backup', 'status']);
  assert.equal((await restored.signal('SIGTERM')).code, 0);
  await succeed(verify);
}

function scenario(name: string, program: 'weed' | 'minio', variant: Variant): Scenario {
  return {
    name,
    async run(env) {
      const start = program === 'weed' ? startSeaweed : startMinio;
      const s3 = await start(prepareProgram(program), join(env.dir, program), () => env.freePort(), variant);
      const proxy = variant.isIndirect ? await startProxy(s3.endpoint) : undefined;
      try {
        await drill(env, s3, variant, proxy?.url);
        if (proxy !== undefined) assert.deepEqual([...new Set(proxy.targets)], [new URL(s3.endpoint).host]);
      } finally {
        proxy?.server.close();
        await s3.stop();
      }
    },
  };
}

export const s3Drills: Suite = {
  name: 's3-drills',
  needs: ['weed', 'minio'],
  shared: 'none',
  long: true,
  scenarios: [
    scenario('SeaweedFS over HTTP', 'weed', {}),
    scenario('SeaweedFS over HTTPS', 'weed', { isHttps: true }),
    scenario('MinIO over HTTP', 'minio', {}),
    scenario('MinIO over HTTPS with Object Lock and AES256', 'minio', {
      isHttps: true,
      hasObjectLock: true,
      conf: { gantryBucketEncryption: 'AES256' },
      found: [/AES256/],
    }),
    scenario('MinIO over HTTPS with a proxy, an assumed role and a KMS key', 'minio', {
      isHttps: true,
      isIndirect: true,
      conf: { gantryBucketEncryption: 'aws:kms', gantryBucketEncryptionKeyId: KMS_KEY },
      found: [/through the proxy/, /the profile broker/, /aws:kms/],
    }),
  ],
};

// A broker with a backup in a real S3 server loses its disk under load, and RocketMQ goes on with the restored store.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Bucket, newestManifest, openBucket } from '../../../src/bucket/index.ts';
import { checkContract } from '../../../src/bucket/target/contract.test.support.ts';
import { systemClock, systemRandom } from '../../../src/common/index.ts';
import { nodeFileSystem } from '../../../src/io/index.ts';
import { Child } from '../child.ts';
import { assertAcknowledged, assertUnique, drain } from '../drained.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import { splitAddress } from '../probe.ts';
import { sent } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import type { S3Server } from '../s3-server.ts';
import { startSeaweed } from '../seaweed.ts';
import { prepareProgram } from '../toolchain.ts';
import { until } from '../wait.ts';
import { CONF, Journey, offsetsOfGroups, offsetsSaved } from './all-kinds.ts';

function bucketAt({ endpoint, bucket, credentialsFile }: S3Server, prefix: string): Bucket {
  const deps = { fs: nodeFileSystem, clock: systemClock, random: systemRandom, env: {} };
  return openBucket(`s3://${bucket}/${prefix}`, { endpoint, credentialsFile }, deps);
}

function logOf(storeDir: string): Buffer {
  const folder = join(storeDir, 'commitlog');
  const names = readdirSync(folder).filter((name) => /^\d+$/.test(name));
  return Buffer.concat(names.sort().map((name) => readFileSync(join(folder, name))));
}

/** A message's id by offset ends with its physical offset. */
const placeOf = (send: Record<string, unknown>): number => Number.parseInt(String(send['offsetMsgId']).slice(-16), 16);

async function loseAndRestore(env: Env, s3: S3Server, bucket: Bucket): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('gantry');
  const storeDir = join(env.dir, 'store');
  const options = { storeDir, smallFiles: true, brokerName: 'all-broker', conf: CONF, namesrvAddr };
  const ofBucket = {
    gantryBucket: bucket.url,
    gantryBucketEndpoint: s3.endpoint,
    gantryBucketCredentialsFile: s3.credentialsFile,
    gantryBucketMaxLagMillis: 1000,
  };
  const lost = await env.startBroker('gantry', { ...options, conf: { ...CONF, ...ofBucket } });
  const journey = new Journey(env, true);
  await Promise.all([journey.round(lost, 0, false), s3.writable()]);
  await offsetsSaved(lost);
  const offsets = await offsetsOfGroups(lost);
  assert.ok(offsets.length > 0);

  const load = env.java.start('load', { namesrv: namesrvAddr, topic: 'Load', size: 200, threads: 1, keys: true });
  const early = await load.until('sends', (rows) => sent(rows).length >= 200 && sent(rows));
  await until('the bucket has these sends, and the progress that was made before', async () => {
    const manifest = await newestManifest(bucket, () => {});
    return manifest !== undefined && manifest.progressAt > Math.max(...early.map(placeOf));
  });
  await lost.kill();
  const sends = sent(await load.finish());
  const original = logOf(storeDir);
  rmSync(storeDir, { recursive: true });

  const words = [GANTRY_ENTRY, 'restore', '-c', lost.confFile, storeDir, '--take-over'];
  await Child.server('gantry restore', process.execPath, words, { logFile: join(env.dir, 'restore.log') }).finish();
  const { end } = (await newestManifest(bucket))!;
  assert.ok(logOf(storeDir).subarray(0, end).equals(original.subarray(0, end)), 'the log is the same, byte for byte');

  const java = await env.startBroker('java', { ...options, port: splitAddress(lost.brokerAddr)[1] });
  assert.deepEqual(await offsetsOfGroups(java), offsets);
  const [found] = await Promise.all([drain(env.java, java, ['Load']), journey.end(java)]);
  assertAcknowledged(found, [...early, ...sends.filter((send) => placeOf(send) < end)]);
  assertUnique(found);
  await journey.close();
}

export const backup: Suite = {
  name: 'backup',
  needs: ['java', 'weed'],
  shared: 'none',
  scenarios: [
    {
      name: 'every kind of message comes back from SeaweedFS after a kill under load, and Java goes on',
      async run(env) {
        const s3 = await startSeaweed(prepareProgram('weed'), join(env.dir, 'seaweed'), () => env.freePort());
        const bucket = bucketAt(s3, 'cluster/all-broker');
        const empty = bucketAt(s3, 'contract');
        try {
          await loseAndRestore(env, s3, bucket);
          await checkContract(empty);
        } finally {
          for (const one of [bucket, empty]) one.close();
          await s3.stop();
        }
      },
    },
  ],
};

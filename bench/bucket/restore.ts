// A restore against a plain download of the same objects into a file:
//
//   npm run bench -- restore -- [--mib 512] [--size 1024] [--runs 1] [--only directory|seaweed|network]
//
// Both come from a directory, and from SeaweedFS on the loopback if `weed` is on the PATH. Such a bucket is as fast as
// the processor allows, so the last row limits both to a network's speed.

import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Uploader } from '../../src/bucket/backup/index.ts';
import { type Bucket, listAll, openBucket, restoreStore } from '../../src/bucket/index.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { onlyLogging, percentText, silentLogger, systemClock, systemRandom } from '../../src/common/index.ts';
import { nodeFileSystem } from '../../src/io/index.ts';
import { MessageStore } from '../../src/store/index.ts';
import { startSeaweed } from '../../test/interop/seaweed.ts';
import { hasCommand } from '../../test/interop/toolchain.ts';
import type { FillOrder } from '../store/store-shapes.ts';

const { values } = parseArgs({
  options: {
    mib: { type: 'string', default: '512' },
    size: { type: 'string', default: '1024' },
    runs: { type: 'string', default: '1' },
    only: { type: 'string' },
  },
});
const ROWS = ['directory', 'seaweed', 'network'];
const rows = ROWS.filter((row) => row === (values.only ?? row));
if (rows.length === 0) throw new Error(`--only takes one of ${ROWS.join(', ')}`);
const LANES = 8;
const NETWORK_BYTES_PER_MS = 100_000;
const base = mkdtempSync(join(tmpdir(), 'gantry-restore-'));
const deps = { fs: nodeFileSystem, clock: systemClock, random: systemRandom, ...onlyLogging(silentLogger), env: {} };
const stayAlive = setInterval(() => {}, 1000);

async function upload(store: MessageStore, bucket: Bucket): Promise<void> {
  const config = { brokerClusterName: 'c', brokerName: 'b', gantryBucketMaxLagMillis: 60_000, gantryBucketTakeOver: 0 };
  const uploader = new Uploader({
    ...deps,
    bucket,
    store,
    config,
    term: () => 0,
    tables: () => [],
    settings: () => ({}),
  });
  uploader.start();
  do await uploader.uploadNow();
  while (uploader.status.behindBytes > 0);
  uploader.stop();
}

/** Lets all reads share one line of that speed. */
function throughNetwork(bucket: Bucket): Bucket {
  let freeAt = 0;
  const carry = (length: number): Promise<void> => {
    freeAt = Math.max(freeAt, performance.now()) + length / NETWORK_BYTES_PER_MS;
    return delay(freeAt - performance.now());
  };
  const get: Bucket['get'] = async (...request) => {
    const bytes = await bucket.get(...request);
    await carry(bytes.length);
    return bytes;
  };
  const scan: Bucket['scan'] = (key, range, take) => bucket.scan(key, range, take).then(() => carry(range.length));
  const { url, counts } = bucket;
  return { url, counts, get, scan, list: bucket.list.bind(bucket), put: bucket.put, delete: bucket.delete, close() {} };
}

async function downloadMs(bucket: Bucket): Promise<number> {
  const start = performance.now();
  const file = await open(join(base, 'download'), 'w');
  const objects = listAll(bucket, 'log/');
  const lane = async (): Promise<void> => {
    for (let next = await objects.next(); !next.done; next = await objects.next()) {
      await file.write(await bucket.get(next.value.key));
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  await file.datasync();
  await file.close();
  const tookMs = performance.now() - start;
  rmSync(join(base, 'download'));
  return tookMs;
}

async function compare(name: string, bucket: Bucket): Promise<void> {
  // This fills the page cache, so that neither the download nor the restore waits for the bucket's disk.
  if (name === 'directory') await downloadMs(bucket);
  const plainMs = await downloadMs(bucket);
  const root = join(base, 'restored');
  mkdirSync(root);
  const before = process.cpuUsage();
  const { fetchMs, buildMs, logEnd } = await restoreStore(bucket, root, {}, deps);
  const { user, system } = process.cpuUsage(before);
  rmSync(root, { recursive: true });
  const rate = (ms: number): string => `${Math.round(logEnd / ms / 1000)} MB/s`;
  const against = (ms: number): string => `${rate(ms)} (${percentText(plainMs / ms)})`;
  console.log(
    `${name}: download ${rate(plainMs)}, fetch ${against(fetchMs)}, whole restore ${against(fetchMs + buildMs)}` +
      `, ${((user + system) / (logEnd / 1000)).toFixed(1)} CPU s for each GB`,
  );
}

const ports = new Ports('22000-22999');
const s3 =
  rows.includes('seaweed') && hasCommand('weed')
    ? await startSeaweed('weed', join(base, 'seaweed'), () => ports.take())
    : undefined;
try {
  const dir = join(base, 'store');
  const shape = { bytes: Number(values.mib) * 1024 ** 2, bodyBytes: Number(values.size), topics: 4, queues: 8 };
  const order: FillOrder = { do: 'fill', dir, keys: true, end: 'stop', ...shape };
  execFileSync(process.execPath, [join(import.meta.dirname, '../store/store-process.js'), JSON.stringify(order)]);
  const directory = openBucket(pathToFileURL(join(base, 'bucket')).href, {}, deps);
  const seaweed = s3 && openBucket(`s3://${s3.bucket}/bench`, s3, deps);
  await s3?.writable();
  const store = await MessageStore.open({ storePathRootDir: dir });
  for (const bucket of [directory, seaweed]) if (bucket !== undefined) await upload(store, bucket);
  await store.close();
  rmSync(dir, { recursive: true });

  if (rows.includes('seaweed') && seaweed === undefined) {
    console.log('SeaweedFS: skipped, since weed is not on the PATH');
  }
  for (let run = 0; run < Number(values.runs); run++) {
    if (rows.includes('directory')) await compare('directory', directory);
    if (seaweed !== undefined) await compare('SeaweedFS', seaweed);
    if (rows.includes('network')) await compare('directory at 100 MB/s', throughNetwork(directory));
  }
  seaweed?.close();
} finally {
  clearInterval(stayAlive);
  await s3?.stop();
  rmSync(base, { recursive: true, force: true });
}

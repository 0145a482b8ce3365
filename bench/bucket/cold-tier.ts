// A sequential read from the cold tier, beside a plain download of the same pieces:
// npm run bench -- cold-tier -- [--dir /where] [--megabytes 512] [--size 1024]
//   [--bucket s3://NAME/PREFIX --endpoint URL]
//
// One topic is sent, indexed, and pulled once while it is on disk. Then its files leave the disk, and a new broker
// process serves it from the bucket. Without --bucket, that is a directory beside the store. An S3 prefix must be
// empty, and stays. A directory is as fast as the processor allows, so the last row serves its objects over S3 at a
// network's speed.

import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Catalog } from '../../src/bucket/cold/index.ts';
import { type Bucket, listAll, openBucket } from '../../src/bucket/index.ts';
import { FAKE_BUCKET, FAKE_CREDENTIALS, startFakeS3 } from '../../src/bucket/target/fake-s3.test.support.ts';
import { cpuMicros, memory } from '../../src/cli/bench/index.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { systemClock, systemRandom } from '../../src/common/index.ts';
import { nodeFileSystem } from '../../src/io/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { GantrySystem } from '../../test/interop/gantry-system.ts';
import { call } from '../../test/interop/probe.ts';
import type { RunningBroker } from '../../test/interop/system.ts';
import { loadOn } from '../load/drive.ts';
import { createAll } from '../load/requests.ts';

const { values } = parseArgs({
  options: {
    dir: { type: 'string', default: tmpdir() },
    megabytes: { type: 'string', default: '512' },
    size: { type: 'string', default: '1024' },
    bucket: { type: 'string' },
    endpoint: { type: 'string', default: '' },
  },
});
const TOPICS = { topic: 'BenchCold', topics: 1, queues: 4 };
/** The broker, too, fetches two pieces at a time. */
const DOWNLOADS_AT_ONCE = 2;
const MAX_SECONDS = 300;
const NETWORK_BYTES_PER_MS = 100_000;
/** The line may catch up on this much time, since timers fire late. */
const NETWORK_SLACK_MS = 5;
const size = Number(values.size);
const base = mkdtempSync(join(values.dir, 'gantry-cold-'));
const storeDir = join(base, 'store');
const url = values.bucket ?? pathToFileURL(join(base, 'bucket')).href;
const access = { endpoint: values.endpoint, region: '', addressing: 'auto', credentialsFile: '' } as const;
const deps = { fs: nodeFileSystem, clock: systemClock, random: systemRandom, env: process.env };
const bucket = openBucket(url, access, deps);
const system = new GantrySystem(new Ports(), base);
let broker: RunningBroker | undefined;

const logFiles = (): string[] => readdirSync(join(storeDir, 'commitlog')).sort();
const text = (rate: number): string => `${(rate / 1e6).toFixed(0)} MB/s`;

function start(
  gantryLocalReservedBytes: number,
  gantryBucket = url,
  gantryBucketEndpoint = values.endpoint,
): Promise<RunningBroker> {
  const files = { mappedFileSizeCommitLog: 32 << 20, cleanResourceInterval: 200, gantryLocalReservedBytes };
  const conf = { ...files, gantryBucket, gantryBucketEndpoint, gantryBucketMaxLagMillis: 1000 };
  return system.startBroker({ storeDir, plain: true, conf });
}

/** Runs `work`, and returns a text that says how much the broker grew meanwhile, and how much CPU time it took. */
async function costOf({ pid }: RunningBroker, work: () => Promise<void>): Promise<string> {
  const before = memory(pid).anonMb;
  const cpuBefore = cpuMicros(pid);
  let peak = before;
  const sampler = setInterval(() => (peak = Math.max(peak, memory(pid).anonMb)), 20);
  await work().finally(() => clearInterval(sampler));
  const seconds = (cpuMicros(pid) - cpuBefore) / 1e6;
  return `the broker grew by ${(peak - before).toFixed(0)} MB and took ${seconds.toFixed(1)} s of CPU`;
}

/** Pulls the whole topic. Returns the messages a second, and what that cost the broker. */
async function pullAll(running: RunningBroker, sent: number): Promise<[number, string]> {
  const { brokerAddr: addr, pid } = running;
  const read = { ...TOPICS, conns: TOPICS.queues, group: 'GID_bench', batch: 32, mode: 'once', tags: false } as const;
  let rate = 0;
  const cost = await costOf(running, async () => {
    const { reads } = await loadOn({ addr, pid }, { read, warmup: 0, seconds: MAX_SECONDS });
    if (reads.accepted !== sent) throw new Error(`${reads.accepted} of ${sent} messages were read`);
    rate = reads.statistics().perSecond;
  });
  return [rate, cost];
}

async function untilIndexed(): Promise<void> {
  const finished = Number(logFiles().at(-2) ?? 0);
  while (((await Catalog.load(bucket, undefined, () => {}))?.log.to ?? 0) < finished) await delay(200);
}

/** Returns the bytes of the log's pieces, and the seconds that their download takes. */
async function download(source: Bucket): Promise<[number, number]> {
  const keys: string[] = [];
  for await (const { key } of listAll(source, 'log/')) keys.push(key);
  let bytes = 0;
  const begun = performance.now();
  const fetchAll = async (): Promise<void> => {
    for (let key = keys.shift(); key !== undefined; key = keys.shift()) {
      const { length } = await source.get(key);
      bytes += length;
    }
  };
  await Promise.all(Array.from({ length: DOWNLOADS_AT_ONCE }, fetchAll));
  return [bytes, (performance.now() - begun) / 1000];
}

/** Prints the row for a copy of the bucket in an S3 server whose answers all share one line. */
async function compareThroughNetwork(sent: number): Promise<void> {
  const s3 = await startFakeS3();
  for await (const { key } of listAll(bucket, '')) s3.objects.set(`bench/${key}`, Buffer.from(await bucket.get(key)));
  let freeAt = 0;
  let moved = 0;
  async function* slowly(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      moved += chunk.length;
      freeAt = Math.max(freeAt, performance.now() - NETWORK_SLACK_MS) + chunk.length / NETWORK_BYTES_PER_MS;
      if (freeAt > performance.now()) await delay(freeAt - performance.now());
      yield chunk;
    }
  }
  const line = createServer({ noDelay: true }, (client) => {
    const server = connect(Number(new URL(s3.endpoint).port), '127.0.0.1');
    pipeline(client, server, slowly, client, () => {});
  });
  await once(line.listen(0, '127.0.0.1'), 'listening');
  const farUrl = `s3://${FAKE_BUCKET}/bench`;
  const endpoint = `http://127.0.0.1:${(line.address() as AddressInfo).port}`;
  Object.assign(process.env, FAKE_CREDENTIALS, { AWS_SESSION_TOKEN: '' });
  const far = openBucket(farUrl, { ...access, endpoint }, deps);
  try {
    const [bytes, seconds] = await download(far);
    broker = await start(1, farUrl, endpoint);
    moved = 0;
    const [rate, cost] = await pullAll(broker, sent);
    // The newest files are read from the disk, faster than the line could bring them, so their bytes don't count.
    const coldBytes = Number(logFiles()[0]);
    const plain = bytes / seconds;
    const cold = (rate * coldBytes) / sent;
    console.log(
      `through a network: download ${text(plain)}, pulls ${text(cold)} (${(cold / plain).toFixed(2)} ×); ` +
        `the GETs brought ${(moved / coldBytes).toFixed(2)} × the bytes; ${cost}`,
    );
    await broker.stop();
  } finally {
    far.close();
    line.close();
    await s3.close();
  }
}

try {
  broker = await start(0);
  await createAll(broker.brokerAddr, TOPICS);
  const count = Math.round((Number(values.megabytes) * 1e6) / size);
  const send = { ...TOPICS, conns: 4, window: 64, size, batch: 1, keys: true, tags: false, mixQueues: true, count };
  const { sends } = await loadOn(
    { addr: broker.brokerAddr, pid: broker.pid },
    { send, warmup: 0, seconds: MAX_SECONDS },
  );
  await untilIndexed();
  await broker.stop();
  // The index is made once more, by a broker that does nothing else.
  for await (const { key } of listAll(bucket, 'cold/')) await bucket.delete(key);
  broker = await start(0);
  console.log(`indexing: ${await costOf(broker, untilIndexed)}`);
  await broker.stop();
  broker = await start(0);
  const [localRate, localCost] = await pullAll(broker, sends.accepted);
  await broker.stop();

  broker = await start(1);
  while (logFiles().length > 2) {
    await call(broker.brokerAddr, RequestCode.DELETE_EXPIRED_COMMITLOG, {});
    await delay(200);
  }
  await broker.stop();
  broker = await start(1);
  // The first download fills the page cache, so that neither the second one nor the pulls wait for the disk.
  await download(bucket);
  const [bytes, seconds] = await download(bucket);
  const [coldRate, coldCost] = await pullAll(broker, sends.accepted);
  const [plain, local, cold] = [
    bytes / seconds,
    ...[localRate, coldRate].map((rate) => (rate * bytes) / sends.accepted),
  ];
  console.log(`plain download: ${text(plain)}`);
  console.log(`pulls from the disk: ${text(local!)}; ${localCost}`);
  console.log(`pulls from the bucket: ${text(cold!)}; ${coldCost}`);
  console.log(`that is ${(cold! / plain).toFixed(2)} × the download, and ${(cold! / local!).toFixed(2)} × the disk`);
  await broker.stop();
  if (values.bucket === undefined) await compareThroughNetwork(sends.accepted);
} finally {
  bucket.close();
  await broker?.kill();
  rmSync(base, { recursive: true, force: true });
}

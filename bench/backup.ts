// What the backup to a directory costs the sends: node dist/bench/backup.js [--dir /where] [--seconds 7] [--size 1024]
//
// Two brokers run side by side, one with gantryBucket and one without, and are loaded in turn: as fast as they can, at a
// fixed 20,000 sends a second for the latency, and at 100 MB a second to see whether the upload keeps up. A run should
// be at least as long as a round of the upload, which is 7 s. The bucket lies on the same disk as the stores,
// unless --bucket-dir names another place.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { DirectoryBucket, newestManifest } from '../src/bucket/index.ts';
import { systemClock, systemRandom } from '../src/common/index.ts';
import { nodeFileSystem } from '../src/io/index.ts';
import { GantrySystem } from '../test/interop/gantry-system.ts';
import { Ports } from '../test/interop/ports.ts';
import type { RunningBroker } from '../test/interop/system.ts';
import { ADMIN, createTopic, World } from '../test/security/world.ts';
import { type DrivenFigures, drive, type SendOptions } from './drive.ts';

const { values } = parseArgs({
  options: {
    dir: { type: 'string', default: tmpdir() },
    'bucket-dir': { type: 'string' },
    seconds: { type: 'string', default: '7' },
    rounds: { type: 'string', default: '1' },
    size: { type: 'string', default: '1024' },
  },
});
const TOPIC = 'BackedUp';
const QUEUES = 8;
const LARGE_BYTES = 16_384;
const base = mkdtempSync(join(values.dir, 'gantry-backup-'));
const bucketDir = mkdtempSync(join(values['bucket-dir'] ?? values.dir, 'gantry-bucket-'));
const bucket = new DirectoryBucket(bucketDir, {
  fs: nodeFileSystem,
  clock: systemClock,
  random: systemRandom,
});
const world = new World();

async function start(system: GantrySystem, name: string, conf: Record<string, string>): Promise<RunningBroker> {
  const broker = await system.startBroker({ storeDir: join(base, name), plain: true, conf });
  world.atEnd.push(() => broker.kill());
  await createTopic(world.asker(broker.brokerAddr, ADMIN), TOPIC, QUEUES);
  return broker;
}

function send({ brokerAddr: addr, pid }: RunningBroker, shape: Partial<SendOptions>): Promise<DrivenFigures> {
  const run = { addr, pid, seconds: Number(values.seconds), warmup: 1, topic: TOPIC, queues: QUEUES };
  const plain = { conns: 8, window: 32, size: Number(values.size), batch: 1, keys: true, mixQueues: false };
  return drive('send', { ...run, ...plain, ...shape }, undefined);
}

/** Returns how much a restore would lack now, in ms. */
async function lagMs(): Promise<number> {
  return Date.now() - ((await newestManifest(bucket))?.completeMs ?? Date.now());
}

/** The upload of one run must not take the processor from the next. */
async function caughtUp(): Promise<void> {
  for (let last: string | undefined; ; await delay(500)) {
    const { objects } = await bucket.list('log/', { after: last });
    if (objects.length === 0) return;
    last = objects.at(-1)!.key;
  }
}

function median(runs: readonly DrivenFigures[], figure: (run: DrivenFigures) => number): number {
  return runs.map(figure).sort((a, b) => a - b)[runs.length >> 1]!;
}

try {
  const system = new GantrySystem(new Ports(), base);
  const off = await start(system, 'off', {});
  const on = await start(system, 'on', { gantryBucket: pathToFileURL(bucketDir).href });
  const compare = async (shape: Partial<SendOptions>, figures: Record<string, (run: DrivenFigures) => number>) => {
    const runs: Record<'off' | 'on', DrivenFigures[]> = { off: [], on: [] };
    for (let round = 0; round < Number(values.rounds); round++) {
      runs.off.push(await send(off, shape));
      runs.on.push(await send(on, shape));
      await caughtUp();
    }
    for (const [name, figure] of Object.entries(figures)) {
      const [a, b] = [median(runs.off, figure), median(runs.on, figure)];
      console.log(`${name}: ${a.toFixed(2)} without the bucket, ${b.toFixed(2)} with it: ${(b / a).toFixed(2)} ×`);
    }
  };
  await compare({ rate: 20_000 }, { 'p99 at 20,000 sends/s, ms': (run) => run.p99Ms });
  await compare(
    {},
    {
      'sends/s': (run) => run.perSecond,
      "the broker's CPU for a send, µs": (run) => run.serverCpuMicros / run.messages,
      "the broker's peak memory, MB": (run) => run.anonMb,
    },
  );
  const large = { size: LARGE_BYTES, rate: Math.round(100e6 / LARGE_BYTES), seconds: 2 * Number(values.seconds) };
  let isSending = true;
  const sending = send(on, large).finally(() => (isSending = false));
  let worstMs = 0;
  const startMs = Date.now();
  // A manifest from before the load is old only because nothing had changed.
  for (; isSending; await delay(100)) worstMs = Math.max(worstMs, Math.min(Date.now() - startMs, await lagMs()));
  const megabytes = ((await sending).perSecond * LARGE_BYTES) / 1e6;
  console.log(`at ${megabytes.toFixed(0)} MB/s the bucket was at most ${(worstMs / 1000).toFixed(1)} s behind`);
} finally {
  bucket.close();
  await world.close();
  for (const dir of [base, bucketDir]) rmSync(dir, { recursive: true, force: true });
}

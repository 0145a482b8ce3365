// What the backup to a directory costs the sends:
// node dist/bench/backup.js [--dir /where] [--bucket-dir /where] [--turns 15] [--size 1024] [--only limit|p99|lag]
//
// Three brokers are compared: one without a bucket, one with a bucket, and one that must also index each file for the
// cold tier at once, as a broker does that stays at its limit. They are loaded in turns of a second, so that a machine whose speed
// drifts treats them alike. A broker is paused outside its turns, so it pays for all of its background work itself.
// The loads are: as fast as they can, a fixed 20,000 sends a second for the latency, and 100 MB a second to see whether
// the upload keeps up. The buckets lie on the same disk as the stores, unless --bucket-dir names another place.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { DirectoryBucket, newestManifest } from '../src/bucket/index.ts';
import { systemClock, systemRandom } from '../src/common/index.ts';
import { nodeFileSystem } from '../src/io/index.ts';
import { type LoadFigures, memory, type SendShape } from '../src/tools/bench/index.ts';
import { GantrySystem } from '../test/interop/gantry-system.ts';
import { Ports } from '../test/interop/ports.ts';
import type { RunningBroker } from '../test/interop/system.ts';
import { ADMIN, createTopic, World } from '../test/security/world.ts';
import { loadOn } from './drive.ts';

const { values } = parseArgs({
  options: {
    dir: { type: 'string', default: tmpdir() },
    'bucket-dir': { type: 'string' },
    turns: { type: 'string', default: '15' },
    size: { type: 'string', default: '1024' },
    only: { type: 'string' },
  },
});
const TOPIC = 'BackedUp';
const QUEUES = 8;
const LARGE_BYTES = 16_384;
const LAG_SECONDS = 15;
const base = mkdtempSync(join(values.dir, 'gantry-backup-'));
const buckets = mkdtempSync(join(values['bucket-dir'] ?? values.dir, 'gantry-bucket-'));
const system = new GantrySystem(new Ports(), base);
const world = new World();

/** Indexing can't wait if the disk is to keep next to nothing. */
const SIDES = {
  'without a bucket': { hasBucket: false, gantryLocalReservedBytes: 0 },
  'with one': { hasBucket: true, gantryLocalReservedBytes: 0 },
  'with urgent indexing': { hasBucket: true, gantryLocalReservedBytes: 1 },
};
/** A short run must finish several files, and find them at once. */
const FILES = { mappedFileSizeCommitLog: 256 * 1024 * 1024, cleanResourceInterval: 1000 };

async function start(name: keyof typeof SIDES): Promise<RunningBroker> {
  const { hasBucket, gantryLocalReservedBytes } = SIDES[name];
  const gantryBucket = hasBucket ? pathToFileURL(join(buckets, name)).href : '';
  const conf = { ...FILES, gantryBucket, gantryLocalReservedBytes };
  const broker = await system.startBroker({ storeDir: join(base, name), plain: true, conf });
  world.atEnd.push(() => broker.kill());
  await createTopic(world.asker(broker.brokerAddr, ADMIN), TOPIC, QUEUES);
  return broker;
}

async function send(broker: RunningBroker, shape: Partial<SendShape>, seconds = 1, warmup = 0): Promise<LoadFigures> {
  const plain = {
    conns: 8,
    window: 32,
    size: Number(values.size),
    batch: 1,
    keys: true,
    tags: false,
    mixQueues: false,
  };
  const load = { send: { topic: TOPIC, topics: 1, queues: QUEUES, ...plain, ...shape }, seconds, warmup };
  return (await loadOn({ addr: broker.brokerAddr, pid: broker.pid }, load)).sends.figures();
}

type Turn = LoadFigures & { anonMb: number };

/** Loads new brokers in turns, and prints each of the `figures` for each of them. */
async function compare(shape: Partial<SendShape>, figures: Record<string, (turns: Turn[]) => number>): Promise<void> {
  const sides: Array<{ name: string; broker: RunningBroker; turns: Turn[] }> = [];
  for (const name of Object.keys(SIDES) as Array<keyof typeof SIDES>) {
    const broker = await start(name);
    await send(broker, shape, 2);
    process.kill(broker.pid, 'SIGSTOP');
    sides.push({ name, broker, turns: [] });
  }
  for (let turn = 0; turn < Number(values.turns); turn++) {
    for (const { broker, turns } of turn % 2 === 0 ? sides : sides.toReversed()) {
      process.kill(broker.pid, 'SIGCONT');
      // A latency means nothing in the first moments after a pause.
      const run = await send(broker, shape, 1, shape.rate === undefined ? 0 : 0.1);
      process.kill(broker.pid, 'SIGSTOP');
      turns.push({ ...run, anonMb: memory(broker.pid).anonMb });
    }
  }
  for (const { broker } of sides) await broker.kill();
  for (const dir of [base, buckets])
    for (const { name } of sides) rmSync(join(dir, name), { recursive: true, force: true });
  for (const [title, figure] of Object.entries(figures)) {
    const plain = figure(sides[0]!.turns);
    const texts = sides.map(
      ({ name, turns }) => `${figure(turns).toFixed(1)} ${name} (${(figure(turns) / plain).toFixed(2)} ×)`,
    );
    console.log(`${title}: ${texts.join(', ')}`);
  }
}

async function measureLag(): Promise<void> {
  const deps = { fs: nodeFileSystem, clock: systemClock, random: systemRandom };
  const name = 'with urgent indexing';
  const [broker, bucket] = [await start(name), new DirectoryBucket(join(buckets, name), deps)];
  let isSending = true;
  const large = { size: LARGE_BYTES, rate: Math.round(100e6 / LARGE_BYTES) };
  const sending = send(broker, large, LAG_SECONDS).finally(() => (isSending = false));
  let worstMs = 0;
  // A manifest from before the load is old only because nothing had changed.
  for (const startMs = Date.now(); isSending; await delay(100)) {
    const completeMs = (await newestManifest(bucket))?.completeMs ?? 0;
    worstMs = Math.max(worstMs, Date.now() - Math.max(startMs, completeMs));
  }
  const megabytes = ((await sending).perSecond * LARGE_BYTES) / 1e6;
  console.log(`at ${megabytes.toFixed(0)} MB/s the bucket was at most ${(worstMs / 1000).toFixed(1)} s behind`);
}

const sum = (turns: Turn[], of: (turn: Turn) => number): number => turns.reduce((all, turn) => all + of(turn), 0);
const isWanted = (part: string): boolean => (values.only ?? part) === part;
try {
  if (isWanted('limit')) {
    await compare(
      {},
      {
        'sends/s': (turns) => sum(turns, (turn) => turn.messages) / sum(turns, (turn) => turn.seconds),
        "the broker's CPU for a send, µs": (turns) =>
          sum(turns, (turn) => turn.serverCpuMicros) / sum(turns, (turn) => turn.messages),
        "the broker's peak memory, MB": (turns) => Math.max(...turns.map((turn) => turn.anonMb)),
      },
    );
  }
  if (isWanted('p99')) {
    const sorted = (turns: Turn[]): number[] => turns.map((turn) => turn.p99Ms).sort((a, b) => a - b);
    await compare(
      { rate: 20_000 },
      {
        'p99 at 20,000 sends/s in the median turn, ms': (turns) => sorted(turns)[turns.length >> 1]!,
        'the same in the worst turn, ms': (turns) => sorted(turns).at(-1)!,
      },
    );
  }
  if (isWanted('lag')) await measureLag();
} finally {
  await world.close();
  for (const dir of [base, buckets]) rmSync(dir, { recursive: true, force: true });
}

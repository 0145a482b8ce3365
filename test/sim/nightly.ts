// Runs many simulated histories (`npm run sim -- --seeds 10000 --from 0`), or replays one and prints each of its
// events (`npm run sim -- --seed 17`). It names each seed that fails, and ends with exit code 1 if there is one.
//
//   --brokers                        simulates real brokers with their name server, controllers, bucket and clients
//   --calm                           works like --brokers, with only drop-outs, thin links, bursts and slow disks, which
//                                    must harm nobody
//   --mode NAME                      replaces the set-up that the seed of --brokers chooses: controller, dledger, pair
//                                    or single
//   --draws WORDS                    passes over the seeds of --brokers that draw no episode, feature or switch of the
//                                    set-up, such as hasUsers, with these words in its name. It may be repeated. The
//                                    other seeds run as they always do
//   --flush SYNC_FLUSH|ASYNC_FLUSH   replaces the flush mode that the seed draws
//   --segments NAME                  chooses a kind of segments from SEGMENTS
//   --queues NAME                    chooses a layout from QUEUE_LAYOUTS, or `switching`
//   --damage refuse|cut|skip         flips bits of durable records too, and implies --plain
//   --recovery                       lets starts save their progress all the time, and interrupts most of them
//   --no-self-repair                 turns self-repair off. Otherwise half of the seeds have it, in the histories of
//                                    one store
//   --kinds, --pop, --compaction     simulate all kinds of queues, pops, or a compacted topic
//   --cluster, --raft, --dledger     simulate the elections of three real brokers, a Raft group, or a DLedger group
//                                    on real stores
//   --bucket                         simulates masters that upload to a bucket which fails, and restores a store;
//                                    each seed then runs the history of --cold too
//   --cold                           simulates a group whose old messages are read from a bucket which fails

import { writeSync } from 'node:fs';
import { mock } from 'node:test';
import { inspect, parseArgs } from 'node:util';
import { withSourceLines } from '../../scripts/runner/source-lines.ts';
import { FailStop } from '../../src/common/assert.ts';
import { runElectionsHistory } from './brokers/elections.ts';
import { drawnBy, runBrokersHistory, runCalmHistory } from './brokers/history.ts';
import { MODES } from './brokers/set-up.ts';
import { runColdHistory } from './bucket/cold-history.ts';
import { runBucketHistory } from './bucket/history.ts';
import { runCompactionHistory } from './compaction-history.ts';
import { runLedgerHistory } from './dledger/history.ts';
import { type HistoryOptions, SEGMENTS, type SegmentsUnderTest } from './history-options.ts';
import { runKindsHistory } from './kinds-history.ts';
import { runPopHistory } from './pop-history.ts';
import { runHistory } from './power-cut.ts';
import { QUEUE_LAYOUTS } from './queue-layouts.ts';
import { runRaftHistory } from './raft/history.ts';

const PROGRESS_MS = 60_000;
const MAX_PASSED_OVER = 5000;

process.on('uncaughtException', (error) => {
  // Unlike console.error, this is complete before the process ends, also if the output is a pipe.
  writeSync(process.stderr.fd, `${withSourceLines(inspect(error))}\n`);
  process.exit(1);
});

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1000' },
    from: { type: 'string', default: '0' },
    seed: { type: 'string' },
    flush: { type: 'string' },
    brokers: { type: 'boolean', default: false },
    calm: { type: 'boolean', default: false },
    mode: { type: 'string' },
    draws: { type: 'string', multiple: true, default: [] },
    bucket: { type: 'boolean', default: false },
    cluster: { type: 'boolean', default: false },
    cold: { type: 'boolean', default: false },
    compaction: { type: 'boolean', default: false },
    kinds: { type: 'boolean', default: false },
    plain: { type: 'boolean', default: false },
    pop: { type: 'boolean', default: false },
    dledger: { type: 'boolean', default: false },
    raft: { type: 'boolean', default: false },
    'no-self-repair': { type: 'boolean', default: false },
    'first-failure': { type: 'boolean', default: false },
    damage: { type: 'string' },
    segments: { type: 'string', default: 'buffered' },
    queues: { type: 'string', default: 'files' },
    retention: { type: 'boolean', default: false },
    recovery: { type: 'boolean', default: false },
    'sync-lies': { type: 'boolean', default: false },
  },
});
const { flush } = values;
if (!(values.segments in SEGMENTS)) throw new Error(`--segments ${values.segments}`);
if (!(values.queues in QUEUE_LAYOUTS) && values.queues !== 'switching') throw new Error(`--queues ${values.queues}`);
const segments = values.segments as SegmentsUnderTest;
if (flush !== undefined && flush !== 'SYNC_FLUSH' && flush !== 'ASYNC_FLUSH') throw new Error(`--flush ${flush}`);
const mode = MODES.find((name) => name === values.mode);
if (values.mode !== undefined && mode === undefined) throw new Error(`--mode ${values.mode}`);
if (values.draws.length > 0 && !values.brokers) throw new Error('--draws needs --brokers');
const { damage } = values;
if (damage !== undefined && damage !== 'refuse' && damage !== 'cut' && damage !== 'skip') {
  throw new Error(`--damage ${damage}`);
}
// A start does not check again what an interrupted one has checked, so it would not see all of the damage.
if (damage !== undefined && values.recovery) throw new Error('--damage does not go with --recovery');
const options: HistoryOptions = {
  syncLies: values['sync-lies'],
  plain: values.plain,
  segments,
  queues: values.queues,
  retention: values.retention,
  recovery: values.recovery,
  ...(flush === undefined ? {} : { flushDiskType: flush }),
  ...(damage === undefined ? {} : { damage }),
};
const flags =
  (flush === undefined ? '' : ` --flush ${flush}`) +
  (damage === undefined ? '' : ` --damage ${damage}`) +
  (values.queues === 'files' ? '' : ` --queues ${values.queues}`) +
  (segments === 'buffered' ? '' : ` --segments ${segments}`) +
  `${options.syncLies ? ' --sync-lies' : ''}${options.plain ? ' --plain' : ''}${options.retention ? ' --retention' : ''}` +
  (values.cluster ? ' --cluster' : '') +
  (values.brokers ? ' --brokers' : '') +
  (mode === undefined ? '' : ` --mode ${mode}`) +
  (['no-self-repair', 'recovery', 'kinds', 'pop', 'compaction', 'raft', 'dledger', 'bucket', 'cold', 'calm'] as const)
    .map((kind) => (values[kind] ? ` --${kind}` : ''))
    .join('');
/** A store that has failed an assertion only refuses its callers, which a history might take for a fault of the disk. */
const failures = mock.method(FailStop.prototype, 'fail');

const run = async (seed: number, more: HistoryOptions): Promise<object> => {
  failures.mock.resetCalls();
  return await runOne(seed, more).finally(() => {
    const [first] = failures.mock.calls;
    if (first !== undefined) throw first.arguments[0];
  });
};

const runOne = async (seed: number, more: HistoryOptions): Promise<object> => {
  if (values.calm) return await runCalmHistory(seed, more.trace, mode);
  if (values.brokers) return await runBrokersHistory(seed, more.trace, mode);
  if (values.bucket) {
    return { ...(await runBucketHistory(seed, more.trace)), ...(await runColdHistory(seed, more.trace)) };
  }
  if (values.cold) return await runColdHistory(seed, more.trace);
  if (values.dledger) return await runLedgerHistory(seed, more.trace);
  if (values.raft) return runRaftHistory(seed, more.trace);
  const selfRepair = !values['no-self-repair'] && seed % 16 >= 8;
  if (values.cluster) return await runElectionsHistory(seed, more.trace);
  if (values.kinds) return await runKindsHistory(seed);
  if (values.compaction) return await runCompactionHistory(seed, more);
  return values.pop ? await runPopHistory(seed, more) : await runHistory(seed, { ...more, selfRepair });
};

/** Returns the first seed from `first` on that draws all that is wanted. */
async function nextSeed(first: number): Promise<number> {
  const { draws } = values;
  if (draws.length === 0) return first;
  for (let seed = first; seed < first + MAX_PASSED_OVER; seed++) {
    const names = await drawnBy(seed, mode);
    if (draws.every((words) => names.some((name) => name.includes(words)))) return seed;
  }
  throw new Error(`--draws ${draws}: none of ${MAX_PASSED_OVER} seeds draws it`);
}

if (values.seed !== undefined) {
  const report = await run(Number(values.seed), { ...options, trace: (line) => console.log(withSourceLines(line)) });
  console.log(report);
} else {
  const seeds = Number(values.seeds);
  const started = performance.now();
  const totals: Record<string, number> = {};
  let failed = 0;
  let reportedAt = started;
  let ran = 0;
  for (let seed = Number(values.from); ran < seeds; seed++) {
    seed = await nextSeed(seed);
    ran++;
    try {
      for (const [name, n] of Object.entries(await run(seed, options))) {
        totals[name] = name.startsWith('most ') ? Math.max(totals[name] ?? 0, n) : (totals[name] ?? 0) + n;
      }
    } catch (error) {
      failed++;
      console.log(`seed ${seed} fails: ${withSourceLines(error instanceof Error ? error.message : String(error))}`);
      console.log(`  replay: npm run sim -- --seed ${seed}${flags}`);
      if (values['first-failure']) break;
    }
    if (performance.now() - reportedAt < PROGRESS_MS) continue;
    reportedAt = performance.now();
    console.error(`${ran} of ${seeds} seeds have run, with ${failed} failures`);
  }
  console.log(totals);
  console.log(`${ran - failed} passed, ${failed} failed, ${Math.round((performance.now() - started) / 1000)} s`);
  process.exitCode = failed === 0 ? 0 : 1;
}

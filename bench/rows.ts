// Lists all that `npm run bench` can measure, in the order of a run.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { memory } from '../src/cli/bench/index.ts';
import type { Ports } from '../src/common/free-ports.test.support.ts';
import type { System } from '../test/interop/system.ts';
import { hasCommand } from '../test/interop/toolchain.ts';
import { measureClients } from './clients/real-clients.ts';
import { measureDay } from './day/main.ts';
import { DAY_SETUPS } from './day/rounds.ts';
import { measureGrpc } from './grpc/grpc.ts';
import { measureJobs } from './jobs/jobs.ts';
import { startTimed } from './load/requests.ts';
import { measureEcho, measureLoop, measureSync, measureWrite } from './method/limits.ts';
import { warmUp } from './method/rounds.ts';
import type { Setup, SharedBroker } from './method/shared-brokers.ts';
import { PROGRAM_ROWS } from './programs.ts';
import { measureBacklog } from './reads/backlog.ts';
import { measureColdReads } from './reads/cold-reads.ts';
import { measureFilter } from './reads/filter-load.ts';
import { measureKeyLookups } from './reads/key-lookups.ts';
import { dueTimers } from './reads/picked-reads.ts';
import { measureSharedLog, sharedLogWorkloads } from './reads/shared-log.ts';
import { measureSlowDisk } from './reads/slow-disk.ts';
import { measureDLedger } from './replicas/dledger.ts';
import { measureFailover } from './replicas/failover.ts';
import { measureProduction } from './replicas/production.ts';
import { measureReplication } from './replicas/replication.ts';
import type { RowRecord } from './report/record.ts';
import type { WorkloadResult } from './report/report.ts';
import { measureStock } from './stock/main.ts';
import { measureLight } from './store/light-queues.ts';
import { measureManyQueues } from './store/many-queues.ts';
import { measureQueueStores } from './store/queue-stores.ts';
import { measureQueues, measureRestart, type RestartEffort } from './store/restart.ts';
import { FEATURES, measureFeature } from './throughput/features.ts';
import { measureNats } from './throughput/nats.ts';
import { measureNeighbour } from './throughput/neighbour.ts';
import { measureSlowSync } from './throughput/slow-sync.ts';
import { measureSpareCore } from './throughput/spare-core.ts';
import { type Effort, type Figures, REFUSED, type Workload, workloads } from './throughput/workloads.ts';

export interface RowDependencies {
  /** Java comes first, if it is there. */
  systems: readonly System[];
  gantry: System;
  /** These are the brokers of the row's setup, one for each system. */
  brokers: readonly SharedBroker[];
  ports: Ports;
  /** A row keeps its files below this folder. */
  base: string;
  effort: Effort;
  /** Chooses small amounts of data. */
  isQuick: boolean;
  /** The words after `--`, for a row that is a program of its own. */
  programArguments: readonly string[];
  /** Such a program prints its report to this file descriptor. */
  reportFd: number;
  warmUps: RowRecord['warmUps'];
  say(line: string): void;
}

export interface Row {
  name: string;
  /** A row without a setup starts its own servers. */
  setup?: Setup;
  run(deps: RowDependencies): Promise<WorkloadResult | WorkloadResult[]> | WorkloadResult;
}

function workloadRow(workload: Workload): Row {
  return { name: workload.name, setup: workload.setup, run: (deps) => measureWorkload(workload, deps) };
}

function dayRow(name: string): Row {
  return { name, setup: DAY_SETUPS[name]!, run: (deps) => measureDay(name, deps) };
}

function clientRow(protocol: 'remoting' | 'grpc', setup: Setup): Row {
  const run: Row['run'] = (d) => measureClients(protocol, d.brokers, d.base, d.effort, d.say);
  return { name: `client-${protocol}`, setup, run };
}

function restartEffort({ effort, isQuick }: RowDependencies): RestartEffort {
  return { rounds: effort.rounds, bytes: isQuick ? 2e8 : 1.7e9, topics: isQuick ? 100 : 2500 };
}

/** The rows of docs/reference/performance.md, with the seconds of a turn. Those of one setup share a warm JVM. */
export const TABLE: Readonly<Record<string, number>> = {
  day: 15,
  '64x1': 3,
  '8x1': 3,
  '1x1': 3,
  '8x64': 2,
  'slow-sync': 2,
  'job-4k': 0,
  'shared-log': 1.5,
  production: 5,
  start: 0,
  'many-queues': 20,
  grpc: 5,
  'stock-remoting': 10,
  'stock-grpc': 10,
};

export const ROWS: readonly Row[] = [
  dayRow('day'),
  ...workloads.map(workloadRow),
  {
    name: 'slow-sync',
    setup: 'default',
    run: (deps) => measureSlowSync(deps, (workload, brokers) => measureWorkload(workload, { ...deps, brokers })),
  },
  clientRow('remoting', 'default'),
  { name: 'neighbour', setup: 'default', run: measureNeighbour },
  dayRow('day-sync'),
  dayRow('day-replica'),
  { name: 'shared-log', run: (d) => measureSharedLog(sharedLogWorkloads(d.isQuick ? 40_000 : 400_000), d) },
  { name: 'due-timers', run: (d) => measureSharedLog([dueTimers(d.isQuick ? 1000 : 10_000)], d) },
  { name: 'backlog', run: measureBacklog },
  { name: 'slow-disk', run: measureSlowDisk },
  { name: 'production', run: measureProduction },
  ...FEATURES.map((feature): Row => ({ name: feature.name, run: (deps) => measureFeature(feature, deps) })),
  { name: 'start', run: measureStarts },
  { name: 'many-queues', run: measureManyQueues },
  { name: 'failover', run: measureFailover },
  { name: 'spare-core', run: measureSpareCore },
  { name: 'nats', run: measureNats },
  { name: 'bullmq', run: measureJobs },
  { name: 'grpc', setup: 'grpc', run: measureGrpc },
  clientRow('grpc', 'grpc'),
  { name: 'stock-remoting', run: (deps) => measureStock('remoting', deps) },
  { name: 'stock-grpc', run: (deps) => measureStock('grpc', deps) },
  { name: 'restart', run: (d) => measureRestart(d.systems, d.base, restartEffort(d), d.say) },
  {
    name: 'replication',
    run: (d) => measureReplication(d.systems, d.base, { ...d.effort, behindBytes: d.isQuick ? 2e8 : 1e9 }, d.say),
  },
  { name: 'dledger', run: (d) => measureDLedger(d.systems, d.base, d.effort, d.say) },
  { name: 'queues', run: (d) => measureQueues(d.base, restartEffort(d), d.say) },
  {
    name: 'light-queues',
    run: (d) => measureLight(d.gantry, d.base, { ...d.effort, most: d.isQuick ? 10_000 : 100_000 }, d.say),
  },
  { name: 'queue-stores', run: (d) => measureQueueStores(d.systems, d.base, d.effort, d.say) },
  { name: 'cold-reads', run: (d) => measureColdReads(d.systems, d.base, d.effort, d.say) },
  {
    name: 'keys',
    run: (d) => measureKeyLookups(d.gantry, d.base, d.isQuick ? 1000 : 100_000, { ...d.effort, rounds: 1 }, d.say),
  },
  { name: 'filter', run: measureFilters },
  ...PROGRAM_ROWS,
];

/** In each round, the brokers and the limit take turns. */
async function measureWorkload(workload: Workload, deps: RowDependencies): Promise<WorkloadResult> {
  const { brokers, base, effort, say } = deps;
  const { name, title, limit, warm = workload.run } = workload;
  const result: WorkloadResult = { name, title, java: [], gantry: [] };
  for (const broker of brokers) {
    const seconds = broker.warmSeconds(effort.jvmWarmSeconds, workload.warmShare);
    await broker.run(async () => {
      await workload.prepare?.(broker, effort);
      const load = (window: number) => warm(broker, { ...effort, warmup: 0, seconds: Math.max(1, window) });
      await warmUp(`${name} ${broker.kind}`, seconds, load, deps);
    });
  }
  const limits: Figures[] = [];
  for (let round = 1; round <= effort.rounds; round++) {
    const note = (who: string, rounds: Figures[], figures: Figures): void => {
      rounds.push(figures);
      say(`${name} round ${round} ${who}: ${headline(figures)}`);
    };
    for (const broker of round % 2 === 1 ? brokers : brokers.toReversed()) {
      note(broker.kind, result[broker.kind], await broker.run(() => workload.run(broker, effort)));
    }
    if (limit?.kind === 'write') note('write', limits, measureWrite(limit.shape.size!, base, effort));
    else if (limit?.kind === 'sync') note('sync', limits, measureSync(limit.shape, base, effort));
    else if (limit !== undefined && hasCommand('go')) {
      const measure = limit.kind === 'echo' ? measureEcho : measureLoop;
      note(limit.kind, limits, await measure(limit.shape, base, effort, say));
    }
  }
  return limits.length === 0 ? result : { ...result, others: { [limit!.kind]: limits } };
}

/** Evaluates SQL92 in this process, without a broker. */
function measureFilters({ effort }: RowDependencies): WorkloadResult {
  const gantry = Array.from({ length: effort.rounds }, () => ({ 'messages/s': measureFilter(effort.seconds) }));
  return { name: 'filter', title: 'SQL92 evaluation, four terms, ten properties, one core', java: [], gantry };
}

/** Starts each system on an empty store, and measures the time to the first accepted send and the idle memory. */
async function measureStarts({ systems, base, effort, isQuick, say }: RowDependencies): Promise<WorkloadResult> {
  const title = 'from exec to the first accepted send; idle memory';
  const result: WorkloadResult = { name: 'start', title, java: [], gantry: [] };
  for (let round = 1; round <= effort.rounds; round++) {
    for (const system of systems) {
      const storeDir = join(base, `store-start-${system.kind}-${round}`);
      const { broker, firstSendMs } = await startTimed(system, storeDir);
      await delay(isQuick ? 500 : 5000);
      const { rssMb, anonMb } = memory(broker.pid);
      await broker.kill();
      rmSync(storeDir, { recursive: true, force: true });
      const figures: Figures = { 'first send ms': firstSendMs, 'idle RSS MB': rssMb, 'idle own memory MB': anonMb };
      result[system.kind].push(figures);
      say(`start round ${round} ${system.kind}: ${headline(figures)}`);
    }
  }
  return result;
}

function headline(figures: Figures): string {
  return Object.entries(figures)
    .filter(([name, value], i) => i < 5 || (name === REFUSED && value > 0))
    .map(([name, value]) => `${name} ${value >= 100 ? Math.round(value) : value.toPrecision(3)}`)
    .join(', ');
}

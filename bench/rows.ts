// Lists all that `npm run bench` can measure, in the order of a run.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { memory } from '../src/cli/bench/index.ts';
import type { Ports } from '../test/interop/ports.ts';
import type { System } from '../test/interop/system.ts';
import { hasCommand } from '../test/interop/toolchain.ts';
import { measureActiveQueues } from './active-queues.ts';
import { measureBacklog } from './backlog.ts';
import { measureColdReads } from './cold-reads.ts';
import { measureDLedger } from './dledger.ts';
import { measureFailover } from './failover.ts';
import { FEATURES, measureFeature } from './features.ts';
import { measureFilter } from './filter-load.ts';
import { measureGrpc } from './grpc.ts';
import { measureJobs } from './jobs.ts';
import { measureKeyLookups } from './key-lookups.ts';
import { measureLight } from './light-queues.ts';
import { measureEcho, measureLoop, measureWrite } from './limits.ts';
import { measureMixed } from './mixed.ts';
import { measureNeighbour } from './neighbour.ts';
import { KAFKA, measurePeer, NATS } from './peers.ts';
import { measureProduction } from './production.ts';
import { measureQueueStores } from './queue-stores.ts';
import { measureClients } from './real-clients.ts';
import { measureReplication } from './replication.ts';
import type { WorkloadResult } from './report.ts';
import { startTimed } from './requests.ts';
import { measureQueues, measureRestart, type RestartEffort } from './restart.ts';
import type { Setup, SharedBroker } from './shared-brokers.ts';
import { measureSharedLog } from './shared-log.ts';
import { measureSlowDisk } from './slow-disk.ts';
import { measureSpareCore } from './spare-core.ts';
import { type Effort, type Figures, REFUSED, type Workload, workloads } from './workloads.ts';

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
  say(line: string): void;
}

export interface Row {
  name: string;
  /** A row without a setup starts its own servers. */
  setup?: Setup;
  /** The row is part of the table in docs/internals/performance.md, with this many rounds. */
  tableRounds?: number;
  /** In the table's run, the row's JVM gets this many seconds of load if it is new, rather than the usual. */
  tableWarmSeconds?: number;
  /** In the table's run, a round takes this many seconds, rather than the usual. */
  tableSeconds?: number;
  run(deps: RowDependencies): Promise<WorkloadResult | WorkloadResult[]> | WorkloadResult;
}

function workloadRow(workload: Workload): Row {
  return { name: workload.name, setup: workload.setup, run: (deps) => measureWorkload(workload, deps) };
}

function tableRows(tableRounds: number, ...names: string[]): Row[] {
  return names.map((name) => ({ ...workloadRow(workloads.find((one) => one.name === name)!), tableRounds }));
}

function mixedRow(name: string, setup: Setup, how: string): Row {
  const title = `producers and consumers, ${how}: the highest rate with an end-to-end p99 below 20 ms`;
  const run: Row['run'] = (d) => measureMixed({ name, title, java: [], gantry: [] }, d.brokers, d.effort, d.say);
  return { name, setup, run };
}

function clientRow(protocol: 'remoting' | 'grpc', setup: Setup): Row {
  const run: Row['run'] = (d) => measureClients(protocol, d.brokers, d.base, d.effort, d.say);
  return { name: `client-${protocol}`, setup, run };
}

function featureRow(name: string): Row {
  return { name, run: (deps) => measureFeature(FEATURES.find((feature) => feature.name === name)!, deps) };
}

function restartEffort({ effort, isQuick }: RowDependencies): RestartEffort {
  return { rounds: effort.rounds, bytes: isQuick ? 2e8 : 1.7e9, topics: isQuick ? 100 : 2500 };
}

/** In a shorter round, one pause of the machine would decide the p99. */
const LATENCY = { tableSeconds: 10 };

/** Rows with the same setup follow each other, so that a JVM is warmed up once and few stores are on the disk. */
const TABLE: readonly Row[] = [
  { ...tableRows(3, '64x1')[0]!, tableWarmSeconds: 45 },
  ...tableRows(3, '1000x1', '1x1', 'send'),
  ...tableRows(2, 'batch', 'pull', 'pop', 'by-key'),
  { ...mixedRow('mixed', 'async', 'async flush'), ...LATENCY, tableRounds: 1 },
  { ...clientRow('remoting', 'async'), tableRounds: 2 },
  { name: 'neighbour', setup: 'async', ...LATENCY, tableRounds: 2, run: measureNeighbour },
  { ...tableRows(3, 'latency')[0]!, ...LATENCY },
  ...tableRows(2, 'pull-4k', 'job-1k', 'job-4k', 'job-64k', 'job-3s', '4k', '64k'),
  ...tableRows(2, 'sync-8x64', 'sync-1x1'),
  { name: 'shared-log', tableRounds: 3, run: measureSharedLog },
  { name: 'active-queues', tableRounds: 1, run: measureActiveQueues },
  { name: 'backlog', tableRounds: 2, run: measureBacklog },
  { name: 'slow-disk', tableRounds: 2, run: measureSlowDisk },
  { name: 'production', tableRounds: 3, tableWarmSeconds: 60, run: measureProduction },
  ...['acl', 'tls', 'quota', 'bucket'].map((name) => ({ ...featureRow(name), tableRounds: 2 })),
  { name: 'start', tableRounds: 1, run: measureStarts },
  { name: 'grpc', setup: 'grpc', tableRounds: 1, run: (d) => measureGrpc(d.brokers, d.effort, d.say) },
  { name: 'failover', tableRounds: 1, run: (d) => measureFailover(d.systems, d.base, d.effort.rounds, d.say) },
  { name: 'spare-core', tableRounds: 3, run: measureSpareCore },
  { name: 'nats', tableRounds: 2, run: (d) => measurePeer(NATS, d) },
  { name: 'bullmq', tableRounds: 2, run: measureJobs },
  { name: 'kafka', tableRounds: 2, tableWarmSeconds: 30, run: (d) => measurePeer(KAFKA, d) },
];

const isInTable = ({ name }: { name: string }): boolean => TABLE.some((row) => row.name === name);

export const ROWS: readonly Row[] = [
  ...TABLE,
  ...workloads.filter((workload) => !isInTable(workload)).map(workloadRow),
  ...FEATURES.filter((feature) => !isInTable(feature)).map(({ name }) => featureRow(name)),
  mixedRow('mixed-sync', 'sync', 'sync flush'),
  mixedRow('mixed-replica', 'replica', 'a synchronous slave'),
  clientRow('grpc', 'grpc'),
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
];

/** In each round, the brokers and the limit take turns. */
async function measureWorkload(
  workload: Workload,
  { brokers, base, effort, say }: RowDependencies,
): Promise<WorkloadResult> {
  const { name, title, limit } = workload;
  const result: WorkloadResult = { name, title, java: [], gantry: [] };
  for (const broker of brokers) {
    const seconds = broker.warmSeconds(effort.jvmWarmSeconds, workload.warmShare);
    await broker.run(async () => {
      await workload.prepare?.(broker, effort);
      await workload.run(broker, { ...effort, warmup: 0, seconds });
    });
  }
  const limits: Figures[] = [];
  for (let round = 1; round <= effort.rounds; round++) {
    const note = (who: string, rounds: Figures[], figures: Figures): void => {
      rounds.push(figures);
      say(`${name} round ${round} ${who}: ${headline(figures)}`);
    };
    for (const broker of brokers) {
      note(broker.kind, result[broker.kind], await broker.run(() => workload.run(broker, effort)));
    }
    if (limit?.kind === 'write') note('write', limits, measureWrite(limit.shape.size!, base, effort));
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

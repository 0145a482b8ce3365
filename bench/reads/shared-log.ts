// Measures reads that pick their records from a log which many topics share, with the log in the page cache. A third
// broker runs without native packages, so it reads as on macOS and Windows.

import { join } from 'node:path';
import { cpuMicros, topicNames } from '../../src/cli/bench/index.ts';
import { GantrySystem } from '../../test/interop/gantry-system.ts';
import { drivePops, loadOn } from '../load/drive.ts';
import { PACED } from '../load/paced.ts';
import { createAll, untilDispatched } from '../load/requests.ts';
import { inTurns, warmUp } from '../method/rounds.ts';
import { type SharedBroker, startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import type { Workload } from '../throughput/workloads.ts';
import { pickedReads } from './picked-reads.ts';

export type SharedLogWorkload = Pick<Workload, 'name' | 'title' | 'prepare' | 'run'>;

const CONF = { enablePropertyFilter: true };
const QUEUES = 4;

function catchUp(topics: number, size: number, count: number): SharedLogWorkload {
  const shape = { topic: `BenchShared${topics}x${size}_`, topics, queues: QUEUES };
  const names = topicNames(shape);
  let turn = 0;
  return {
    name: `1-of-${topics}-${size}`,
    title: `a group catches up on 1 of ${topics} topics, ${size} B`,
    async prepare(target) {
      await createAll(target.addr, shape);
      const send = { ...PACED, ...shape, size, window: 32, rate: undefined, count };
      const { sends } = await loadOn(target, { send, warmup: 0, seconds: 300 });
      await untilDispatched(target.addr, names, QUEUES, sends.accepted);
    },
    // The topics take turns. A single one would soon lie in the processor's cache.
    async run(target, effort) {
      const cpuBefore = cpuMicros(target.pid);
      let messages = 0;
      let seconds = 0;
      while (seconds < effort.seconds) {
        const topic = names[turn++ % topics]!;
        const read = { topic, topics: 1, queues: QUEUES, conns: 4, group: 'GID_bench', batch: 32, tags: false };
        const { reads } = await loadOn(target, { read: { ...read, mode: 'once' }, warmup: 0, seconds: 60 });
        messages += reads.accepted;
        seconds += reads.accepted / reads.statistics().perSecond;
      }
      return { 'done/s': messages / seconds, 'broker CPU µs/msg': (cpuMicros(target.pid) - cpuBefore) / messages };
    },
  };
}

/** It pops a topic that `catchUp` has filled. */
const pops: SharedLogWorkload = {
  name: 'pops',
  title: 'a group pops and acknowledges 1 of 20 topics, 256 B',
  async run({ addr, pid, brokerName }, { seconds }) {
    const shape = { topic: 'BenchShared20x256_0000', conns: 4, window: 64, batch: 32, invisibleMs: 60_000, ack: true };
    const driven = await drivePops({ ...shape, count: 0, addr, broker: brokerName, pid, seconds, warmup: 0 });
    return { 'done/s': driven.perSecond, 'broker CPU µs/msg': driven.serverCpuMicros / driven.messages };
  },
};

export function sharedLogWorkloads(count: number): SharedLogWorkload[] {
  return [
    catchUp(20, 256, count),
    pops,
    catchUp(20, 1024, count / 2),
    ...[100, 5, 2].map((topics) => catchUp(topics, 256, count)),
    ...pickedReads(count / 4),
  ];
}

export async function measureSharedLog(
  workloads: readonly SharedLogWorkload[],
  deps: RowDependencies,
): Promise<WorkloadResult[]> {
  const { base, effort, ports, say, systems } = deps;
  const results: WorkloadResult[] = [];
  const brokers: SharedBroker[] = [];
  try {
    const portable = new GantrySystem(ports, join(base, 'portable'), undefined, [process.execPath, '--no-addons']);
    for (const [i, system] of [...systems, portable].entries()) {
      brokers.push(await startShared(system, 'default', join(base, `store-shared-${i}`), CONF));
    }
    for (const { name, title, prepare, run } of workloads) {
      for (const broker of brokers) {
        await broker.run(async () => {
          await prepare?.(broker, effort);
          const least = broker.warmSeconds(effort.jvmWarmSeconds / 2, 0.2);
          await warmUp(`${name} ${broker.kind}`, least, (seconds) => run(broker, { ...effort, seconds }), deps);
        });
      }
      const rounds = await inTurns(brokers, effort.rounds, (broker) => run(broker, effort));
      const others = { 'without koffi': rounds.pop()! };
      results.push({ name: `shared-log-${name}`, title, others, gantry: rounds.pop()!, java: rounds.pop() ?? [] });
      say(`shared-log-${name}: done`);
    }
  } finally {
    for (const broker of brokers) await broker.remove();
  }
  return results;
}

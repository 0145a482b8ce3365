// Compares queues in files and in RocksDB: sends, what they cost, and the start after a kill under load. One round each.

import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { hasRocksDbLibrary } from '../../src/io/rocksdb/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { call } from '../../test/interop/probe.ts';
import type { RunningBroker, System } from '../../test/interop/system.ts';
import { drive } from '../load/drive.ts';
import { createAll, startTimed } from '../load/requests.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { Effort, Figures } from '../throughput/workloads.ts';

const TOPIC = 'BenchQueues';
/** The two numbers have no common factor, so that the generator meets every pair. */
const SHAPES = [
  { topics: 1, queues: 8 },
  { topics: 125, queues: 8 },
  { topics: 625, queues: 32 },
];

type Load = (typeof SHAPES)[number] & Pick<Effort, 'seconds' | 'warmup'>;

export async function measureQueueStores(
  all: readonly System[],
  base: string,
  { seconds, warmup, jvmWarmSeconds }: Effort & { jvmWarmSeconds: number },
  say: (line: string) => void,
): Promise<WorkloadResult[]> {
  const results: WorkloadResult[] = [];
  if (!hasRocksDbLibrary()) {
    say('queue-stores is left out: it needs the RocksDB library');
    return results;
  }
  for (const shape of SHAPES) {
    for (const storeType of ['default', 'defaultRocksDB']) {
      const title = `${(shape.topics * shape.queues).toLocaleString('en-US')} queues, storeType=${storeType}, 128 B`;
      const result: WorkloadResult = { name: 'queue-stores', title, java: [], gantry: [] };
      for (const system of all.filter(({ kind }) => kind === 'gantry' || storeType !== 'default')) {
        const load = { ...shape, seconds, warmup: system.kind === 'java' ? jvmWarmSeconds : warmup };
        const figures = await measure(system, join(base, 'store-queue-stores'), { storeType }, load);
        result[system.kind].push(figures);
        say(`${title}, ${system.kind}: ${JSON.stringify(figures)}`);
      }
      results.push(result);
    }
  }
  return results;
}

async function measure(system: System, storeDir: string, conf: { storeType: string }, load: Load): Promise<Figures> {
  let { broker } = await startTimed(system, storeDir, conf);
  try {
    const { brokerAddr: addr, pid } = broker;
    await createAll(addr, { ...load, topic: TOPIC });
    const writtenBefore = writtenBytes(broker);
    const sends = { conns: 8, window: 64, size: 128, batch: 1, keys: false, mixQueues: true };
    const driven = await drive('send', { ...sends, ...load, addr, pid, topic: TOPIC }, undefined);
    const written = writtenBytes(broker) - writtenBefore;
    const behind = await dispatchBehind(broker);
    await broker.kill();
    const restart = await startTimed(system, storeDir, conf);
    broker = restart.broker;
    // Only after a stop is every unit on disk.
    await broker.stop();
    const space = Number.parseInt(
      execFileSync('du', ['-sB1', join(storeDir, 'consumequeue')], { encoding: 'utf8' }),
      10,
    );
    return {
      'sends/s': driven.perSecond,
      'p99 ms': driven.p99Ms,
      'failed sends': Object.values(driven.errors).reduce((sum, count) => sum + count, 0),
      'CPU µs/msg': driven.serverCpuMicros / driven.messages,
      'own memory MB': driven.anonMb,
      'bytes written/msg until the kill, all files': written / driven.accepted,
      'messages at the kill': driven.accepted,
      'MB not dispatched at the kill': behind / 1e6,
      'start after the kill, first send ms': restart.firstSendMs,
      'space of the queues, bytes/msg': space / driven.accepted,
    };
  } finally {
    await broker.kill();
    rmSync(storeDir, { recursive: true, force: true });
  }
}

function writtenBytes({ pid }: RunningBroker): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1]);
}

/** A broker may accept sends faster than it fills its queues. */
async function dispatchBehind({ brokerAddr }: RunningBroker): Promise<number> {
  const { body } = await call(brokerAddr, RequestCode.GET_BROKER_RUNTIME_INFO, {}, undefined, 30_000);
  return Number(/"dispatchBehindBytes":"(\d+)"/.exec(String(body))?.[1]);
}

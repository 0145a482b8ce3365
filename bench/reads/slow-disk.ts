// Measures a catch-up on a small cloud machine: the backlog is larger than the memory, and the disk is throttled.
// Meanwhile producers go on, and a consumer at the end of the log measures how late their messages arrive.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { RunningBroker, System } from '../../test/interop/system.ts';
import { loadOn } from '../load/drive.ts';
import { follow, PACED } from '../load/paced.ts';
import { createAll, untilDispatched } from '../load/requests.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import type { Figures } from '../throughput/workloads.ts';
import { ControlGroup } from './control-group.ts';
import { bytesFromDisk } from './store-cache.ts';

const LIMITS = { memoryBytes: 512 * 2 ** 20, diskBytesPerSecond: 125e6, diskOperationsPerSecond: 3000 };
/** By itself the JVM would take a quarter of the memory, in which the broker does not last. */
const JAVA_OPTIONS = ['-Xmx256m'];
const OLD = { topic: 'BenchBacklog', topics: 1, queues: 8 };
const LIVE = { ...PACED, topic: 'BenchLive', rate: 1000 };
const MAX_SECONDS = 120;

export async function measureSlowDisk({
  systems,
  base,
  effort,
  isQuick,
  say,
}: RowDependencies): Promise<WorkloadResult> {
  const count = isQuick ? 50_000 : 300_000;
  const title = `a backlog of ${count} × 4 KiB with 512 MB of memory and a disk of 125 MB/s, beside ${LIVE.rate} sends/s`;
  const result: WorkloadResult = { name: 'slow-disk', title, java: [], gantry: [] };
  for (const system of systems) {
    await withSmallMachine(system, base, async (broker) => {
      const target = { addr: broker.brokerAddr, pid: broker.pid };
      for (const topics of [OLD, LIVE]) await createAll(target.addr, topics);
      const send = { ...PACED, ...OLD, size: 4096, window: 64, rate: undefined, count };
      const { sends } = await loadOn(target, { send, warmup: 0, seconds: MAX_SECONDS });
      await untilDispatched(target.addr, OLD.topic, OLD.queues, sends.accepted);
      for (let round = 1; round <= effort.rounds; round++) {
        const figures = { ...(await catchUp(target, `GID_late${round}`)), 'sends/s': sends.statistics().perSecond };
        result[system.kind].push(figures);
        say(`slow-disk round ${round} ${system.kind}: ${JSON.stringify(figures)}`);
      }
    });
  }
  return result;
}

async function catchUp(target: { addr: string; pid: number }, group: string): Promise<Figures> {
  const before = bytesFromDisk(target.pid);
  let isOver = false;
  const read = { ...OLD, conns: 4, group, batch: 32, mode: 'once', tags: false } as const;
  const reading = loadOn(target, { read, warmup: 1, seconds: MAX_SECONDS }).finally(() => {
    isOver = true;
  });
  const live = follow(target, LIVE, { warmup: 1, seconds: MAX_SECONDS }, () => isOver);
  const [{ reads }, followed] = await Promise.all([reading, live]);
  return {
    'pulled msg/s': reads.statistics().perSecond,
    'p99 ms': followed.reads.statistics().p99Ms,
    'MB from disk': (bytesFromDisk(target.pid) - before) / 1e6,
    'failed sends': Object.values(followed.sends.statistics().errors).reduce((sum, count) => sum + count, 0),
  };
}

async function withSmallMachine(
  system: System,
  base: string,
  work: (broker: RunningBroker) => Promise<void>,
): Promise<void> {
  const storeDir = join(base, 'store-slow-disk');
  const group = new ControlGroup(base, LIMITS);
  const namesrv = await system.startNamesrv();
  let broker: RunningBroker | undefined;
  try {
    group.enter();
    const options = { storeDir, plain: true, namesrvAddr: namesrv.addr, javaOptions: JAVA_OPTIONS };
    broker = await system.startBroker({ ...options, spawned: () => group.leave() });
    await work(broker);
  } finally {
    group.leave();
    await broker?.kill();
    await namesrv.stop();
    rmSync(storeDir, { recursive: true, force: true });
    group.remove();
  }
}

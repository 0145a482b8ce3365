// Stores a large backlog in a hundred topics, and reads one of them from disk, beside senders. The log is dropped from
// the page cache before each round, and every round reads another topic. Only one broker's store exists at a time.

import { join } from 'node:path';
import { topicNames } from '../../src/cli/bench/index.ts';
import { storedMessages } from '../../test/interop/probe.ts';
import { loadOn } from '../load/drive.ts';
import { PACED } from '../load/paced.ts';
import { createAll } from '../load/requests.ts';
import { type SharedBroker, startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import type { Effort, Figures } from '../throughput/workloads.ts';
import { bytesFromDisk, dropLogFromCache } from './store-cache.ts';

const OLD = { topic: 'BenchBacklog', topics: 100, queues: 4 };
const LIVE = { ...PACED, topic: 'BenchLive' };
const BODY_BYTES = 16_384;
const MAX_SECONDS = 60;

export async function measureBacklog({
  systems,
  base,
  effort,
  isQuick,
  say,
}: RowDependencies): Promise<WorkloadResult> {
  const bytes = isQuick ? 2e8 : 20e9;
  const title = `one topic of 100 from a backlog of ${bytes / 1e9} GB on disk, beside ${LIVE.rate} sends/s`;
  const result: WorkloadResult = { name: 'backlog', title, java: [], gantry: [] };
  const send = { ...PACED, ...OLD, size: BODY_BYTES, window: 16, rate: undefined, count: bytes / BODY_BYTES };
  for (const system of systems) {
    const broker = await startShared(system, 'default', join(base, 'store-backlog'));
    try {
      const { sends } = await broker.run(async () => {
        for (const topics of [OLD, LIVE]) await createAll(broker.addr, topics);
        return await loadOn(broker, { send, warmup: 0, seconds: 10 * MAX_SECONDS });
      });
      if (sends.accepted < send.count) throw new Error(`only ${sends.accepted} messages were stored in time`);
      // The first topic is the warm-up.
      for (const [round, topic] of topicNames(OLD)
        .slice(0, 1 + effort.rounds)
        .entries()) {
        const figures = await broker.run(() => readBeside(broker, topic, effort));
        if (round > 0) result[broker.kind].push({ 'sends/s': sends.statistics().perSecond, ...figures });
        say(`backlog ${topic} ${broker.kind}: ${JSON.stringify(figures)}`);
      }
    } finally {
      await broker.remove();
    }
  }
  return result;
}

async function readBeside(broker: SharedBroker, topic: string, { warmup, seconds }: Effort): Promise<Figures> {
  await dropLogFromCache(broker.master);
  const alone = await loadOn(broker, { send: LIVE, warmup, seconds: seconds / 2 });
  const before = bytesFromDisk(broker.pid);
  const read = {
    ...OLD,
    topic,
    topics: 1,
    conns: 1,
    group: 'GID_bench',
    batch: 32,
    mode: 'once',
    tags: false,
  } as const;
  const { sends, reads } = await loadOn(broker, { send: LIVE, read, warmup, seconds: MAX_SECONDS });
  const stored = await storedMessages(broker.addr, topic, OLD.queues);
  if (reads.accepted !== stored) throw new Error(`${reads.accepted} of the ${stored} messages of ${topic} were read`);
  return {
    'read msg/s': reads.statistics().perSecond,
    'send p99 beside ms': sends.statistics().p99Ms,
    'send p99 alone ms': alone.sends.statistics().p99Ms,
    'MB from disk': (bytesFromDisk(broker.pid) - before) / 1e6,
    'failed sends': Object.values(sends.statistics().errors).reduce((sum, count) => sum + count, 0),
  };
}

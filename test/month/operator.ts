// What an operator and a dashboard ask the brokers during the month.

import type { Broker } from '../../src/broker/index.ts';
import { snapshotsWithoutJobs } from '../../src/broker/operate/diagnosis/group-snapshots.ts';
import { AdminRequests } from '../../src/client/index.ts';
import { silentLogger, sumBy, systemClock } from '../../src/common/index.ts';
import type { MessageQueue } from '../../src/protocol/index.ts';
import { RemotingClient } from '../../src/remoting/index.ts';

export function queueName({ brokerName, queueId, topic }: MessageQueue): string {
  return `${brokerName} ${topic} ${queueId}`;
}

/** Shows the first messages of topics as RocketMQ Studio does: it pulls with a group of its own, and commits nothing. */
export async function look({ address, internals: { store } }: Broker, topics: readonly string[]): Promise<void> {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  const requests = new AdminRequests((...request) => client.invoke(...request), 20_000);
  try {
    for (const topic of topics) {
      for (const queueId of store.queueIdsOf(topic)) {
        const queueOffset = store.minOffsetInQueue(topic, queueId);
        await requests.pull(address, {
          consumerGroup: 'studio',
          topic,
          queueId,
          queueOffset,
          maxMsgNums: 2,
          subscription: '*',
        });
      }
    }
  } finally {
    await client.close();
  }
}

/**
 * Returns the lag of a group without its retries, and where its queues end. The result is undefined for a new group, and
 * while jobs are in flight, which come back as retries.
 */
export async function lagOf(
  masters: readonly Broker[],
  group: string,
  topic: string,
): Promise<{ lag: number; ends: Map<string, number> } | undefined> {
  const ends = new Map<string, number>();
  const rows = [];
  for (const { internals } of masters) {
    const { brokerName } = internals.config;
    const [snapshot] = await snapshotsWithoutJobs(internals, group);
    const row = snapshot?.topics.find((one) => one.topic === topic);
    if (row !== undefined) rows.push(row);
    for (const queueId of internals.store.queueIdsOf(topic)) {
      const end = row?.queues[queueId]?.maxOffset ?? internals.store.maxOffsetInQueue(topic, queueId);
      ends.set(queueName({ brokerName, topic, queueId }), end);
    }
  }
  const hasJobs = masters.some(
    ({ internals }) => !internals.pop.pending.queries.queuesWithJobs(group)[Symbol.iterator]().next().done,
  );
  return rows.length === 0 || hasJobs ? undefined : { lag: sumBy(rows, ({ lag }) => lag), ends };
}

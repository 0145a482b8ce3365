// Counts the messages that a broker will store in a topic later: delayed, timed and uncommitted ones. They stay on that
// broker when the topic or one of its queues moves. Without `queueIds`, the functions count for all queues.

import { countOf, sumBy } from '../../common/index.ts';
import { decodeMessages, PropertyName, type StoredMessage } from '../../message/index.ts';
import { SCHEDULE_TOPIC, TOOLS_GROUP } from '../../protocol/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { refusal } from './cluster-access.ts';
import { type Product, productOf } from './stored.ts';
import { BrokerTransactions } from './transactions.ts';

type Requests = Pick<AdminRequests, 'ask' | 'json' | 'pull' | 'queuesAt' | 'settings'>;

/** Delayed messages of all topics share their queues, so they have to be read. */
const MAX_DELAYED_READ = 20_000;
const DELAYED_AT_ONCE = 32;

/**
 * Says what will still arrive in some queues of a topic, or returns undefined if nothing will.
 * @throws GantryError if the broker does not tell.
 */
export async function laterMessagesText(
  cluster: Requests,
  address: string,
  topic: string,
  queueIds: readonly number[],
): Promise<string | undefined> {
  const settings = await cluster.settings(address);
  const broker = { address, product: productOf(settings), settings };
  const counts = [
    ['open transaction', await uncommittedAt(cluster, address, topic, queueIds)],
    ['delayed message', await delayedAt(cluster, address, topic, queueIds)],
    ['timed message', await timedAt(cluster, broker, topic, queueIds)],
  ] as const;
  return counts.flatMap(([noun, count]) => (count > 0 ? countOf(count, noun) : [])).join(', ') || undefined;
}

export async function uncommittedAt(
  cluster: Requests,
  address: string,
  topic: string,
  queueIds?: readonly number[],
): Promise<number> {
  const halves = (await new BrokerTransactions(cluster, address).open()).map(({ message }) => message);
  return countFor(topic, halves, queueIds);
}

function countFor(topic: string, messages: readonly StoredMessage[], queueIds?: readonly number[]): number {
  return messages.filter(
    ({ properties }) =>
      properties.get(PropertyName.REAL_TOPIC) === topic &&
      (queueIds?.includes(Number(properties.get(PropertyName.REAL_QID))) ?? true),
  ).length;
}

export async function delayedAt(
  cluster: Requests,
  address: string,
  topic: string,
  queueIds?: readonly number[],
): Promise<number> {
  const { offsetTable = {} } = (await cluster.json<{ offsetTable?: object }>(address, 'GET_ALL_DELAY_OFFSET')) ?? {};
  const byLevel: Record<number, number> = offsetTable instanceof Map ? Object.fromEntries(offsetTable) : offsetTable;
  const queues = (await cluster.queuesAt(address, SCHEDULE_TOPIC)).map((queue) => ({
    ...queue,
    minOffset: Math.max(queue.minOffset, byLevel[queue.queueId + 1] ?? 0),
  }));
  if (Object.keys(byLevel).some((level) => Number(level) > queues.length)) {
    throw refusal(`only ${queues.length} levels can be read`);
  }
  if (sumBy(queues, ({ maxOffset, minOffset }) => maxOffset - minOffset) > MAX_DELAYED_READ) {
    throw refusal(`all topics together have more than ${MAX_DELAYED_READ}`);
  }
  let count = 0;
  for (const { maxOffset, minOffset, queueId } of queues) {
    const fields = { consumerGroup: TOOLS_GROUP, topic: SCHEDULE_TOPIC, queueId, maxMsgNums: DELAYED_AT_ONCE };
    for (let queueOffset = minOffset; queueOffset < maxOffset;) {
      const { next, records } = await cluster.pull(address, { ...fields, queueOffset });
      count += countFor(topic, decodeMessages(records), queueIds);
      if (next <= queueOffset) throw refusal(`level ${queueId + 1} cannot be read beyond the offset ${queueOffset}`);
      queueOffset = next;
    }
  }
  return count;
}

/**
 * RocketMQ's timer knows the topic of a message only once it has read it, so its whole backlog counts. It does not
 * tell queues apart either.
 */
export async function timedAt(
  cluster: Requests,
  { address, product, settings }: { address: string; product: Product; settings: ReadonlyMap<string, string> },
  topic: string,
  queueIds?: readonly number[],
): Promise<number> {
  if (product === 'RocketMQ 4' || settings.get('timerWheelEnable') === 'false') return 0;
  const statistics = await cluster.json<{ table?: Record<string, string> }>(address, 'GET_BROKER_RUNTIME_INFO');
  const backlog = product === 'Gantry' ? 0 : Number(statistics?.table?.['timerOffsetBehind'] ?? 0);
  const metrics = await cluster.json<{ timingCount?: Record<string, { count: number }> }>(
    address,
    'GET_TIMER_METRICS',
    { gantryTopic: topic, gantryQueueIds: queueIds?.join() },
  );
  return Math.max(0, backlog) + Math.max(0, metrics?.timingCount?.[topic]?.count ?? 0);
}

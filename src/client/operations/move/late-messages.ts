// Lists what can still surface in a topic on a source, and would reach nobody once the source is out of the route. The
// retries of consumers that pull don't count, since their topic has a route of its own.

import { errorText, sumBy } from '../../../common/index.ts';
import { decodeMessages, PropertyName } from '../../../message/index.ts';
import type { Remainder } from '../../../protocol/index.ts';
import { REVIVE_GROUP, REVIVE_TOPIC_PREFIX, SCHEDULE_TOPIC, TOOLS_GROUP } from '../../../protocol/index.ts';
import { BrokerTransactions, previewReset, refusal } from '../../index.ts';
import type { MoveAccess } from './access.ts';
import type { MoveBroker } from './brokers.ts';
import { orderOf, type Reader, readersAt, remainsOf } from './readers.ts';

/** Delayed messages of all topics share their queues, so they have to be read. */
const MAX_DELAYED_READ = 20_000;
const DELAYED_AT_ONCE = 32;

export async function lateAt(cluster: MoveAccess, source: MoveBroker, topic: string): Promise<Remainder[]> {
  const { address, brokerName } = source;
  const rows: Remainder[] = [];
  const add = (kind: Remainder['kind'], name: string, count: number, what: string, isStuck = false): void => {
    if (count > 0) rows.push({ kind, name, count, text: `${what} on ${brokerName}`, isStuck });
  };
  const ask = (kind: Remainder['kind'], what: string, counted: Promise<number>): Promise<void> =>
    counted.then(
      (count) => add(kind, kind, count, what),
      (error) => add(kind, kind, 1, `unknown number of ${what} (${errorText(error)})`, true),
    );
  // Each kind can turn into a later one, so this order misses no message that is on its way.
  const open = new BrokerTransactions(cluster, address).open();
  await ask(
    'transactions',
    'open transactions',
    open.then((all) =>
      countFor(
        topic,
        all.map(({ message }) => message),
      ),
    ),
  );
  await ask('delayed', 'delayed messages', delayedAt(cluster, address, topic));
  await ask('timers', 'timed messages', timedAt(cluster, source, topic));
  if (source.product === 'RocketMQ 5') {
    await ask('pops', 'notes of pops, of any topic,', popsAt(cluster, source, topic));
  }
  const readers = await readersAt(cluster, source, topic);
  const stored = sumBy(await cluster.queuesAt(address, topic), ({ maxOffset, minOffset }) => maxOffset - minOffset);
  if (readers.length === 0) add('topic', topic, stored, 'read by no group', true);
  for (const { group, isBroadcasting, retries } of readers) {
    add('group', group, retries, 'retries');
    if (isBroadcasting) add('group', group, stored, 'perhaps unread by a broadcasting member', true);
  }
  return [...rows, ...remainsOf(readers)];
}

function countFor(topic: string, messages: ReadonlyArray<{ properties: ReadonlyMap<string, string> }>): number {
  return messages.filter(({ properties }) => properties.get(PropertyName.REAL_TOPIC) === topic).length;
}

async function delayedAt(cluster: MoveAccess, address: string, topic: string): Promise<number> {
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
    for (let queueOffset = minOffset; queueOffset < maxOffset; ) {
      const { next, records } = await cluster.pull(address, { ...fields, queueOffset });
      count += countFor(topic, decodeMessages(records));
      if (next <= queueOffset) throw refusal(`level ${queueId + 1} cannot be read beyond the offset ${queueOffset}`);
      queueOffset = next;
    }
  }
  return count;
}

/** The timer knows the topic of a message only once it has read it, so its whole backlog counts. */
async function timedAt(
  cluster: MoveAccess,
  { address, product, settings }: MoveBroker,
  topic: string,
): Promise<number> {
  if (product === 'RocketMQ 4' || settings.get('timerWheelEnable') === 'false') return 0;
  const statistics = await cluster.json<{ table?: Record<string, string> }>(address, 'GET_BROKER_RUNTIME_INFO');
  const backlog = Number(statistics?.table?.['timerOffsetBehind'] ?? 0);
  const metrics = await cluster.json<{ timingCount?: Record<string, { count: number }> }>(
    address,
    'GET_TIMER_METRICS',
    { gantryTopic: topic },
  );
  return Math.max(0, backlog) + Math.max(0, metrics?.timingCount?.[topic]?.count ?? 0);
}

/** RocketMQ does not say which pops are unacknowledged. It only shows when no note of any pop is left. */
async function popsAt(cluster: MoveAccess, source: MoveBroker, topic: string): Promise<number> {
  const { address, settings } = source;
  const mayPop = async (reader: Reader): Promise<boolean> => (await orderOf(cluster, reader)).kind === 'unknown';
  if (!(await Promise.all((await readersAt(cluster, source, topic)).map(mayPop))).includes(true)) return 0;
  const hiding = ['popConsumerKVServiceEnable', 'enablePopBufferMerge'].find((key) => settings.get(key) === 'true');
  if (hiding !== undefined) throw refusal(`${hiding} hides them`);
  const notes = REVIVE_TOPIC_PREFIX + settings.get('brokerClusterName');
  const waiting = await timedAt(cluster, source, notes);
  return (
    waiting + sumBy(await previewReset(cluster, address, { group: REVIVE_GROUP, topic: notes }), (one) => one.skipped)
  );
}

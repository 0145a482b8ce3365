// A retry that is due lies in a queue of a retry topic, where the next consumer finds it. It is in no table of jobs, so it
// can only be counted, or skipped together with the retries before it.

import { countOf } from '../../../common/index.ts';
import { decodeMessages, normalTopicOf, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { recordsWithId } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { hasRun } from '../../consume/pending/job-list.ts';
import { retryTopicsToRead } from '../../consume/popped/retry-topics.ts';
import { noteReset } from '../../state/offset/group-positions.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';

export type RetryContext = Pick<BrokerContext, 'config' | 'unconsumed' | 'pop' | 'store' | 'topics'>;
export type SkipContext = RetryContext & Parameters<typeof noteReset>[0] & Pick<BrokerContext, 'recordEvent'>;

type GroupTopic = Omit<GroupQueue, 'queueId'>;

export function queuesOf({ topics }: RetryContext, { group, topic }: GroupTopic): GroupQueue[] {
  return Array.from({ length: topics.select(topic)?.readQueueNums ?? 0 }, (_, queueId) => ({ group, topic, queueId }));
}

export function retryQueuesOf(context: RetryContext, { group, topic }: GroupTopic): GroupQueue[] {
  return retryTopicsToRead(context.config, topic, group).flatMap((name) => queuesOf(context, { group, topic: name }));
}

/** Counts the retries that the group's offset has yet to pass. In order by key, that includes those that have failed again. */
export function retriesAhead(
  { unconsumed, pop, store }: RetryContext,
  queue: GroupQueue,
  end: number = store.maxOffsetInQueue(queue.topic, queue.queueId),
): number {
  const { group, queueId, topic } = queue;
  const from = Math.max(pop.nextOffset(topic, group, queueId), store.minOffsetInQueue(topic, queueId));
  return from < end ? unconsumed.between(queue, from, end).count : 0;
}

/** Counts the retries that wait for the next consumer. It returns 0 for a queue of the topic itself. */
export function readyRetries(context: RetryContext, queue: GroupQueue): number {
  if (normalTopicOf(queue.topic, queue.group) === queue.topic) return 0;
  const inQueue = context.pop.pending.queries.of(queue);
  // In order, the offset stays before the jobs that have been delivered.
  const delivered = inQueue?.order === 'key' ? inQueue.unfinished.filter(hasRun).length : 0;
  return Math.max(0, retriesAhead(context, queue) - delivered);
}

/** Returns the retries with a message's id that wait for the next consumer. Without an index it finds none. */
export async function readyRetriesWithId(
  { config, pop, store, topics }: RetryContext,
  { group, topic }: GroupTopic,
  msgId: string,
): Promise<StoredMessage[]> {
  const found: StoredMessage[] = [];
  for (const name of retryTopicsToRead(config, topic, group).filter((one) => topics.has(one))) {
    const records = await recordsWithId(store, name, msgId, store.config.maxMsgsNumBatch);
    found.push(...records.flatMap((record) => decodeMessages(record)));
  }
  return found.filter((retry) => {
    const isOwn = (retry.properties.get(PropertyName.ORIGIN_GROUP) ?? group) === group;
    return isOwn && retry.queueOffset >= pop.nextOffset(retry.topic, group, retry.queueId);
  });
}

/**
 * Moves the group past the due retries of the jobs that it had popped before a reset of `topic`, and returns their number.
 * Once the group has popped the topic again, a retry that was stored after the reset may be a new failure, so it stays.
 */
export async function skipDueRetries(
  context: SkipContext,
  { group, topic }: GroupTopic,
  resetMs: number,
  by: string,
): Promise<number> {
  const { offsets, pop, recordEvent, store } = context;
  let skipped = 0;
  for (const queue of retryQueuesOf(context, { group, topic })) {
    const { queueId, topic: retryTopic } = queue;
    const firstSinceReset = await store.offsetInQueueByTime(retryTopic, queueId, resetMs, 'LOWER');
    const mayHaveNewFailures = pop.pending.queries.hasPoppedSince(group, topic, resetMs);
    const to = mayHaveNewFailures ? firstSinceReset : store.maxOffsetInQueue(retryTopic, queueId);
    const count = retriesAhead(context, queue, to);
    if (count === 0) continue;
    skipped += count;
    noteReset(context, group, retryTopic, new Map([[queueId, to]]));
    offsets.assignReset(group, retryTopic, queueId, to);
  }
  if (skipped === 0) return 0;
  // In order, a skipped retry may have held back any queue of the topic.
  for (const { queueId } of queuesOf(context, { group, topic })) pop.wakeIfAny(topic, group, queueId);
  const text = `Group ${group} is reset in the retries of ${topic}. It skips ${countOf(skipped, 'message')}.`;
  recordEvent({ kind: 'reset', text, topic, group, by, count: skipped });
  return skipped;
}

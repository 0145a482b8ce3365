// Finds the delayed messages and the retries of a topic, and decides which of them a purge means.
//
// A retry does not say at which offset its message is stored. One that was stored before the purge's time is of a purged
// message. For a later one, the message is looked up by its id.

import { PropertyName, popRetryTopics, type StoredMessage, withRealId } from '../../../message/index.ts';
import { isRetryTopic, type PurgeOrder, retryTopic, SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import { awaitedTopicOf } from '../../../store/tables/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';

export type WaitingContext = Pick<
  BrokerContext,
  'claims' | 'offsets' | 'pop' | 'purges' | 'schedule' | 'store' | 'timer'
>;

export interface RetryQueue {
  readonly topic: string;
  readonly queueId: number;
  /** The first retry that some group has not finished, and the first that some group has not fetched. */
  readonly firstOpen: number;
  readonly firstUnread: number;
  /** Whether a group may still work on a retry that it has fetched. */
  isPopped(offset: number): boolean;
}

export interface Waiting {
  readonly delayed: number;
  readonly retries: number;
  /** No record that must stay was born before this time. */
  readonly bornMs: number;
}

/** Counts the waiting records that a purge means. @throws GantryError IO */
export async function surveyWaiting(context: WaitingContext, topic: string, order: PurgeOrder): Promise<Waiting> {
  const { beforeMs } = order;
  const ends = new Map(order.queues.map(({ queueId, to }) => [queueId, to]));
  const found = { delayed: 0, retries: 0, bornMs: beforeMs };
  for await (const batch of waitingBatches(context, topic)) {
    for (const record of batch) {
      const { bornTimestamp, properties, storeTimestamp } = record;
      const isOld = storeTimestamp < beforeMs;
      if (awaitedTopicOf(record) !== topic || (!isOld && bornTimestamp >= beforeMs)) continue;
      const isRetry = isRetryTopic(record.topic) || isRetryTopic(properties.get(PropertyName.REAL_TOPIC) ?? '');
      // The timer stores a message again during a long wait.
      const stays =
        !isOld &&
        (isRetry ? await mayBeOfKept(context, topic, ends, record) : !properties.has(PropertyName.TIMER_ROLL_TIMES));
      if (stays) found.bornMs = Math.min(found.bornMs, bornTimestamp);
      else if (!context.purges.covers(record)) found[isRetry ? 'retries' : 'delayed']++;
    }
  }
  return found;
}

/** Returns the queues that can have retries of a topic. */
export function retryQueuesOf({ claims, offsets, pop, store }: WaitingContext, origin: string): RetryQueue[] {
  const { queries } = pop.pending;
  const names = claims.readersOf(origin).flatMap((group) => [retryTopic(group), ...popRetryTopics(origin, group)]);
  return [...new Set(names)].flatMap((topic) =>
    store.queueIdsOf(topic).map((queueId) => {
      const end = store.maxOffsetInQueue(topic, queueId);
      const unread = claims.on({ topic, queueId, from: 0, to: end }).map(({ first }) => first);
      const queues = offsets.groupsOf(topic).map((group) => ({ group, topic, queueId }));
      const isUnknown = queues.some(({ group }) => queries.isCounting(group));
      const popped = queues.map((queue) => Iterator.from(queries.offsetsIn(queue)).next().value ?? end);
      return {
        topic,
        queueId,
        firstOpen: isUnknown ? 0 : Math.min(end, ...unread, ...popped),
        firstUnread: Math.min(end, ...unread),
        isPopped: (offset: number) => isUnknown || queues.some((queue) => queries.jobsAt(queue, offset).length > 0),
      };
    }),
  );
}

/** The batches may also have records of other topics. */
async function* waitingBatches(context: WaitingContext, topic: string): AsyncGenerator<StoredMessage[]> {
  const { claims, schedule, store, timer } = context;
  const retries = claims.readersOf(topic).flatMap((group) => [retryTopic(group), ...popRetryTopics(topic, group)]);
  yield* timer.pending(new Set([topic, ...retries]));
  for (const queueId of store.queueIdsOf(SCHEDULE_TOPIC)) {
    const end = store.maxOffsetInQueue(SCHEDULE_TOPIC, queueId);
    yield* batchesFrom(store, SCHEDULE_TOPIC, queueId, schedule.offsets.of(queueId + 1), end);
  }
  for (const queue of retryQueuesOf(context, topic)) {
    const end = store.maxOffsetInQueue(queue.topic, queue.queueId);
    for await (const batch of batchesFrom(store, queue.topic, queue.queueId, queue.firstOpen, end)) {
      yield batch.filter(({ queueOffset }) => queueOffset >= queue.firstUnread || queue.isPopped(queueOffset));
    }
  }
}

/** Returns false only if the index shows that no message with the retry's id stays in the topic. */
async function mayBeOfKept(
  { store }: WaitingContext,
  topic: string,
  ends: ReadonlyMap<number, number>,
  retry: StoredMessage,
): Promise<boolean> {
  const id = withRealId(retry).properties.get(PropertyName.UNIQ_KEY);
  if (id === undefined) return true;
  let isFound = false;
  try {
    for (const position of await store.keyCandidates(topic, id)) {
      const message = await messageAt(store, position);
      if (message?.topic !== topic || message.messageId !== id) continue;
      if (message.queueOffset >= (ends.get(message.queueId) ?? 0)) return true;
      isFound = true;
    }
  } catch {
    return true;
  }
  // A message that is not found may be in a batch, or only in a bucket.
  return !isFound;
}

// Counts the messages that wait in the timer, for decisions that must lose none, such as the end of a drain. The timer's
// statistics don't suffice for that: they can be too low after a crash, or after a recall that names no message.

import { sumBy } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';
import { isOfDeletedTopic } from '../../base/deleted-topics.ts';
import type { SlotDependencies } from './slot-delivery.ts';
import { cancellationKey, dueOf, type TopicChoice, undeliveredMessages } from './undelivered-messages.ts';

/** If the statistics count more messages than this, they are taken as they are. Reading so many would take seconds. */
const MAX_READ = 100_000;

export interface WaitingCount {
  count: number;
  /** The latest TIMER_OUT_MS among the messages, or 0 if they were not read. */
  lastDueMs: number;
}

/**
 * Returns the topics for which messages wait. Cancelled messages and the retries of deleted topics are left out. The
 * count is never 0 while a message waits, but it can be too high if the timer stores a message again meanwhile.
 * With `queueIds`, messages for other queues are left out, unless there are too many to read.
 * @throws GantryError IO if a message can't be read now, or the timer stops
 */
export async function waitingCounts(
  deps: SlotDependencies,
  topics: TopicChoice,
  queueIds?: ReadonlySet<string>,
): Promise<Map<string, WaitingCount>> {
  const { state } = deps;
  const { metrics, store } = state;
  const estimates = [...metrics.topics]
    .filter((topic) => topics.has(topic) && metrics.count(topic) > 0)
    .map((topic): [string, WaitingCount] => [topic, { count: metrics.count(topic), lastDueMs: 0 }]);
  if (sumBy(estimates, ([, { count }]) => count) > MAX_READ) return new Map(estimates);

  const counts = new Map<string, WaitingCount>();
  // These are the messages by their slot, topic and id, which is what a cancellation names.
  const waiting = new Map<string, { ofTopic: WaitingCount; dueMs: number; count: number }>();
  // A cancellation is usually read after its message, but the two can wait in different slots on their way.
  const cancelled = new Set<string>();
  for await (const batch of undeliveredMessages(deps, topics)) {
    for (const message of batch) {
      const { physicalOffset, properties } = message;
      const topic = properties.get(PropertyName.REAL_TOPIC) ?? '';
      const dueMs = dueOf(message);
      const key = cancellationKey(state, message);
      const isForQueue = queueIds?.has(properties.get(PropertyName.REAL_QID) ?? '') ?? true;
      if (properties.has(PropertyName.TIMER_DEL_UNIQKEY)) {
        if (!waiting.delete(key)) cancelled.add(key);
      } else if (isForQueue && !cancelled.has(key) && !isOfDeletedTopic(store, topic, physicalOffset)) {
        const ofTopic = counts.getOrInsertComputed(topic, () => ({ count: 0, lastDueMs: 0 }));
        waiting.getOrInsertComputed(key, () => ({ ofTopic, dueMs, count: 0 })).count++;
      }
    }
  }
  for (const { ofTopic, dueMs, count } of waiting.values()) {
    ofTopic.count += count;
    ofTopic.lastDueMs = Math.max(ofTopic.lastDueMs, dueMs);
  }
  return new Map([...counts].filter(([, { count }]) => count > 0));
}

// Measures what the failed messages of an ordered group hold back, for the finding about groups that fail.

import type { MessageStore } from '../../../store/index.ts';
import type { PendingMessages } from '../../consume/pending/pending-messages.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import type { Blockage } from '../../state/progress/failing-groups.ts';
import type { TopicConfigManager } from '../../state/topic/topic-config-manager.ts';
import type { UnconsumedMessages } from '../../state/unconsumed/unconsumed-messages.ts';

interface Dependencies {
  readonly pending: PendingMessages;
  readonly unconsumed: UnconsumedMessages;
  readonly store: MessageStore;
  readonly topics: TopicConfigManager;
}

/** Returns undefined unless a group pops a topic in order, and all of its open keys or queues have failed. */
export function blockageOf(
  { pending, unconsumed, store, topics }: Dependencies,
  group: string,
  topic: string,
): Blockage | undefined {
  const queueCount = topics.select(topic)?.readQueueNums ?? 0;
  let heads = 0;
  let messages = 0;
  let blockedQueues = 0;
  for (let queueId = 0; queueId < queueCount; queueId++) {
    const queue = { group, queueId, topic };
    const inQueue = pending.queries.of(queue);
    if (inQueue === undefined || inQueue.order === 'none') continue;
    // In order by queue, a consumer gives back the rest of its pop when the first message fails.
    const ownHeads =
      inQueue.order === 'queue'
        ? inQueue.unfinished.slice(0, 1)
        : inQueue.unfinished.filter(({ waitsForSibling }) => !waitsForSibling);
    for (const { offset, state, total } of ownHeads) {
      if (state !== MessageState.FAILED) return undefined;
      heads++;
      messages += total ?? unconsumed.between(queue, offset, store.maxOffsetInQueue(topic, queueId)).count;
    }
    if (inQueue.order === 'queue' ? ownHeads.length > 0 : inQueue.isFull) blockedQueues++;
  }
  return heads === 0 ? undefined : { heads, messages, isTotal: blockedQueues === queueCount };
}

// A copy is in a younger file than its original. So a written limit would keep it too long, if it were not hidden here.

import { COPIED_MARK } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { writtenRetentionMs } from '../../state/topic/topic-keeping.ts';
import { firstStoredMs } from './copies.ts';

export type ExpiryContext = Pick<BrokerContext, 'clock' | 'config' | 'offsets' | 'store' | 'topics'>;

/** @throws GantryError IO */
export async function hideExpiredCopies(context: ExpiryContext, isWanted: () => boolean): Promise<void> {
  const { clock, offsets, store } = context;
  for (const marks of [...offsets.entries(COPIED_MARK)]) {
    const { topic } = marks;
    const sinceMs = clock.now() - writtenRetentionMs(context, topic);
    if (sinceMs <= 0) continue;
    for (const queueId of [...marks.committed.keys()]) {
      const to = await expiredCopiesEnd(store, topic, queueId, sinceMs);
      const from = store.minOffsetInQueue(topic, queueId);
      if (to <= from || marks.removed || !isWanted()) continue;
      const moves = [{ topic, queueId, from, to }];
      store.retention.announce({ start: 0, end: 0, forced: false, moves, what: `the topic ${topic}` });
      offsets.commit('', COPIED_MARK, topic, queueId, to);
    }
  }
}

/** Returns the offset behind the last copy among the expired messages with which a queue begins, or 0. */
async function expiredCopiesEnd(store: MessageStore, topic: string, queueId: number, sinceMs: number): Promise<number> {
  const from = await store.offsetInQueueByTime(topic, queueId, sinceMs, 'LOWER');
  let end = 0;
  for await (const messages of batchesFrom(store, topic, queueId, from, store.maxOffsetInQueue(topic, queueId))) {
    for (const message of messages) {
      if (firstStoredMs(message) >= sinceMs) return end;
      end = message.queueOffset + 1;
    }
  }
  return end;
}

// Reads a stretch of a queue for work in the background.

import { GantryError } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import type { MessageStore, TagFilter } from '../../store/index.ts';
import { selectLater, splitMessagesOf } from './store-reads.ts';

const READ_MESSAGES = 256;
const READ_BYTES = 1024 * 1024;

/**
 * Yields the intact messages from the offset `from` up to, but not including, `to`. By default that is the queue's present
 * end, and the dispatch of its last messages is awaited. @throws GantryError IO
 */
export async function* batchesFrom(
  store: MessageStore,
  topic: string,
  queueId: number,
  from: number,
  to: number = store.maxOffsetInQueue(topic, queueId, false),
  filter?: TagFilter,
): AsyncGenerator<StoredMessage[]> {
  if (to > Math.max(from, store.maxOffsetInQueue(topic, queueId))) await store.whenDispatched(store.watermarks.wrote);
  for (let at = Math.max(from, store.minOffsetInQueue(topic, queueId)); at < to;) {
    const maxMessages = Math.min(READ_MESSAGES, to - at);
    const result = await selectLater(store, topic, queueId, at, maxMessages, READ_BYTES, filter);
    if (result.nextBeginOffset <= at) throw new GantryError('IO', `${topic} queue ${queueId} cannot be read at ${at}`);
    const messages = await splitMessagesOf(store, result, { offset: at, maxMessages });
    at = result.nextBeginOffset;
    yield messages.filter(({ queueOffset }) => queueOffset < to);
  }
}

import type { StoredMessage } from '../../../message/index.ts';
import { isLightQueue, type MessageStore } from '../../../store/index.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';

/** Returns the message at exactly this offset. If that no longer exists, the next one does not take its place. */
export async function messageInQueue(
  store: MessageStore,
  { queueId, topic }: Omit<GroupQueue, 'group'>,
  offset: number,
): Promise<StoredMessage | undefined> {
  const result = await selectLater(store, topic, queueId, offset, 1, 1);
  const [message] = await messagesOf(store, result);
  // The record of a message holds its offset in its own topic's queue, not its offset in a light queue (LMQ).
  return (isLightQueue(topic) ? result.nextBeginOffset - 1 : message?.queueOffset) === offset ? message : undefined;
}

import { readI64, viewOf } from '../../../common/index.ts';
import { decodeMessages, MIN_RECORD_BYTES, QUEUE_OFFSET_AT, type StoredMessage } from '../../../message/index.ts';
import { GetMessageStatus, isLightQueue, type MessageStore } from '../../../store/index.ts';
import type { OpenRecord } from '../../base/batch-members.ts';
import { openSelected } from '../../base/open-records.ts';
import { selectLater } from '../../base/store-reads.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';

type Queue = Omit<GroupQueue, 'group'>;

/**
 * Returns the message at exactly this queue offset, which may be one message inside a batch record. If that message no
 * longer exists, the result is undefined, and not the next message.
 */
export async function messageInQueue(
  store: MessageStore,
  queue: Queue,
  offset: number,
): Promise<StoredMessage | undefined> {
  return (await messagesInQueue(store, queue, offset, true))[0];
}

/**
 * Returns the messages to which one offset of a check point refers. Normally that is a single message. `namesMembers`
 * says that the check point lists each message of a batch separately. If it is false, the first offset of a batch
 * record refers to the whole batch.
 */
export async function messagesInQueue(
  store: MessageStore,
  { queueId, topic }: Queue,
  offset: number,
  namesMembers: boolean,
): Promise<StoredMessage[]> {
  const result = await selectLater(store, topic, queueId, offset, 1, 1);
  if (result.status !== GetMessageStatus.FOUND) return [];
  const record = await openSelected(store, { queueId, topic }, result);
  if (!isLightQueue(topic)) return messagesInRecord(record, offset, namesMembers);
  // A record holds the message's offset in its own topic, not its offset in a light queue (LMQ). So the offset is
  // checked against the result of the read instead.
  return result.nextBeginOffset - 1 === offset ? decodeMessages(record.stored) : [];
}

/** Returns whether the message at a queue offset is stored in one record with the other members of its batch. */
export async function isInBatch(store: MessageStore, { queueId, topic }: Queue, offset: number): Promise<boolean> {
  const result = await selectLater(store, topic, queueId, offset, 1, 1);
  return result.status === GetMessageStatus.FOUND && (await openSelected(store, { queueId, topic }, result)).isBatch;
}

/**
 * Decodes the message at a queue offset from the record that contains it. If `namesMembers` is false, the first offset
 * of a batch record stands for the whole batch, and all its messages are returned.
 */
export function messagesInRecord(record: OpenRecord, offset: number, namesMembers: boolean): StoredMessage[] {
  const { stored } = record;
  const isWhole =
    !namesMembers && stored.length >= MIN_RECORD_BYTES && readI64(viewOf(stored), QUEUE_OFFSET_AT) === offset;
  const messages = record.members({ offset, maxMessages: isWhole ? Number.POSITIVE_INFINITY : 1 });
  return messages[0]?.queueOffset === offset ? messages : [];
}

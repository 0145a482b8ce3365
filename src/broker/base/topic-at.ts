// Tells access control which topic a message belongs to, for requests that name a message only by its physical offset.

import { decodeMessages, PHYSICAL_OFFSET_AT, PropertyName } from '../../message/index.ts';
import { isWaitingTopic } from '../../protocol/index.ts';
import type { MessageStore } from '../../store/index.ts';

/** The first bytes of the magic number, in both versions of a record. */
const MAGIC = Buffer.from('daa320', 'hex');
const MAGIC_AT = 4;

/** Returns the topic whose permissions protect the message at a physical offset. */
export async function topicAt(store: MessageStore, offset: number): Promise<string | undefined> {
  const record = await store.recordAt(offset);
  if (record === undefined || coversAnotherRecord(record, offset)) return undefined;
  const [message] = decodeMessages(record);
  // REAL_TOPIC is trusted only in the system topics in which messages wait. In any other topic a producer may have set
  // it.
  if (message === undefined || !isWaitingTopic(message.topic)) return message?.topic;
  return message.properties.get(PropertyName.REAL_TOPIC) ?? message.topic;
}

/**
 * Returns whether another record begins inside these bytes, which shows that they are forged. A producer can send a
 * body that looks like a record of its own topic, with a length that reaches into the messages after it. Reading that
 * "record" would reveal messages of other topics.
 */
function coversAnotherRecord(record: Uint8Array, offset: number): boolean {
  const bytes = Buffer.from(record.buffer, record.byteOffset, record.length);
  for (let at = bytes.indexOf(MAGIC, MAGIC_AT + 1); at >= 0; at = bytes.indexOf(MAGIC, at + 1)) {
    const start = at - MAGIC_AT;
    const field = start + PHYSICAL_OFFSET_AT;
    if (field + 8 <= bytes.length && Number(bytes.readBigInt64BE(field)) === offset + start) return true;
  }
  return false;
}

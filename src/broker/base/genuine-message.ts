// Reads the message that a request names only by its physical offset, so that access control can check its topic.

import { decodeMessages, PHYSICAL_OFFSET_AT, type StoredMessage } from '../../message/index.ts';
import type { MessageStore } from '../../store/index.ts';
import { openRecordAt } from './open-records.ts';

/** The first bytes of the magic number, in both versions of a record. */
const MAGIC = Buffer.from('daa320', 'hex');
const MAGIC_AT = 4;

/** Returns the message at a physical offset, or undefined if the bytes there are no record, or a forged one. */
export async function genuineMessageAt(store: MessageStore, offset: number): Promise<StoredMessage | undefined> {
  const { stored } = await openRecordAt(store, offset);
  return coversAnotherRecord(stored, offset) ? undefined : decodeMessages(stored, { shareBodies: true })[0];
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

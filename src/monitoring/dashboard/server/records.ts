// Reads single messages through their queues, without moving any group's offset.

import { copyLater, excerptOf, MAX_PREVIEWED_BYTES, selectLater } from '../../../broker/index.ts';
import { decompressBody } from '../../../client/index.ts';
import { attempt, errorText } from '../../../common/index.ts';
import { decodeMessages, innerMessages, isInnerBatch, type StoredMessage } from '../../../message/index.ts';
import { GetMessageStatus, type MessageStore } from '../../../store/index.ts';
import type { MessageRow, Place } from '../api.ts';
import { Refusal } from './input.ts';
import type { MessageSource, MessageSourceCall } from './message-source.ts';

const MAX_DAMAGED_IN_A_ROW = 100;

export interface Found {
  readonly record: Uint8Array;
  readonly message: StoredMessage;
  /** The queue offset that follows this message. */
  readonly next: number;
}

/** Reads the first message at or after a place. It skips messages that are expired, compacted away or damaged. */
export async function readFrom(store: MessageStore, { topic, queue, offset }: Place): Promise<Found | undefined> {
  for (let tries = 0; tries < MAX_DAMAGED_IN_A_ROW; tries++) {
    const selected = await selectLater(store, topic, queue, offset, 1, 1);
    if (selected.status === GetMessageStatus.FOUND) {
      const record = new Uint8Array(selected.totalBytes);
      await copyLater(store, selected, record);
      const found = foundIn(record, offset, selected.nextBeginOffset);
      if (found !== undefined) return found;
    }
    if (selected.nextBeginOffset <= offset) break;
    offset = selected.nextBeginOffset;
  }
  return undefined;
}

/** Returns the message of a record that was read at `offset`. `next` is the queue offset after the record. */
export function foundIn(record: Uint8Array, offset: number, next: number): Found | undefined {
  const [message] = decodeMessages(record);
  const member = message && memberAt(message, offset);
  if (member !== undefined) return { record, message: member, next: member.queueOffset + 1 };
  return message && { record, message, next };
}

/**
 * Returns one message of a batch record. For other records and for broken batches it returns undefined, and they are
 * shown as they are.
 */
function memberAt(batch: StoredMessage, offset: number): StoredMessage | undefined {
  if (!isInnerBatch(batch)) return undefined;
  return attempt(
    () => innerMessages(batch, unpacked(batch, MAX_PREVIEWED_BYTES).bytes)[Math.max(0, offset - batch.queueOffset)],
  );
}

/** Reads the last message before a place. That is usually at the previous offset, but a gap needs a binary search. */
export async function readBefore(messageSource: MessageSource, place: Place): Promise<Found | undefined> {
  let best: Found | undefined;
  let low = 0;
  let high = place.offset - 1;
  for (let offset = high; low <= high; offset = Math.floor((low + high) / 2)) {
    const found = await messageSource.readFrom({ ...place, offset });
    if (found === undefined || found.message.queueOffset >= place.offset) high = offset - 1;
    else [best, low] = [found, Math.max(offset + 1, found.next)];
  }
  return best;
}

/** Reads the message at the place that a request names, if the user may read it. */
export async function requested({ input, messageSource, user }: MessageSourceCall): Promise<Found> {
  const place = input.place();
  const found = await messageSource.readFrom(place);
  if (found !== undefined && found.message.queueOffset <= place.offset) {
    user.requireReadable(found.message);
    return found;
  }
  user.requireMessages(place.topic);
  throw new Refusal(404, 'There is no such message. It may have expired.');
}

export function placeOf({ topic, queueId, queueOffset }: StoredMessage): Place {
  return { topic, queue: queueId, offset: queueOffset };
}

export function messageRow(message: StoredMessage): MessageRow {
  return {
    place: placeOf(message),
    id: message.messageId,
    storedAt: message.storeTimestamp,
    bytes: message.storeSize,
    ...excerptOf(message),
  };
}

/** Returns the body as it was sent. If it cannot be decompressed, the result has the stored bytes and the reason. */
export function unpacked({ body, sysFlag }: StoredMessage, maxBytes: number): { bytes: Uint8Array; fault?: string } {
  try {
    return { bytes: decompressBody(body, sysFlag, maxBytes) };
  } catch (error) {
    return { bytes: body, fault: errorText(error) };
  }
}

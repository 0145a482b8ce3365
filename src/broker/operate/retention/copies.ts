// Reads, measures and makes the copies of waiting messages that free old files of the log.

import { GantryError, type TimeSlice } from '../../../common/index.ts';
import { PropertyName, type StoredMessage, SysFlag } from '../../../message/index.ts';
import { type MessageStore, PutMessageStatus, type QueueMove, type TagFilter } from '../../../store/index.ts';
import { type InternalMessage, putInternal } from '../../base/internal-put.ts';
import { selectLater } from '../../base/store-reads.ts';

const READ_MESSAGES = 256;
const READ_BYTES = 1024 * 1024;
/** A copy has a few more properties than its original. */
const ADDED_BYTES = 40;

export interface Measure {
  readonly filter?: TagFilter;
  /** Only the records before this physical offset count. */
  readonly end?: number;
  /** The count may stop above this. */
  readonly maxBytes: number;
  readonly slice: TimeSlice;
}

/**
 * Returns the bytes that copies of a range would take, the queue offset at which the count has ended, and that of the
 * newest message in it. It reads only the queue, unless the filter needs the records. @throws GantryError IO
 */
export async function measure(
  store: MessageStore,
  { from, queueId, to, topic }: QueueMove,
  { end = Number.POSITIVE_INFINITY, filter, maxBytes, slice }: Measure,
): Promise<{ bytes: number; to: number; newest: number | undefined }> {
  let bytes = 0;
  let newest: number | undefined;
  let at = from;
  while (at < to && bytes <= maxBytes) {
    const read = await selectLater(store, topic, queueId, at, Math.min(READ_MESSAGES, to - at), READ_BYTES, filter);
    if (read.nextBeginOffset <= at) throw new GantryError('IO', `${topic} queue ${queueId} cannot be read at ${at}`);
    for (let i = 0; i < read.count; i++) {
      const offset = read.queueOffsets[i]!;
      if (offset >= to || read.positions[i]! >= end) return { bytes, to: Math.min(to, Math.max(at, offset)), newest };
      bytes += read.sizes[i]! + ADDED_BYTES;
      newest = offset;
    }
    at = read.nextBeginOffset;
    if (slice.step(read.count + 1)) await slice.next();
  }
  return { bytes, to: Math.min(at, to), newest };
}

/** Returns when the first of a message's records was stored, which is the time that a written limit applies to. */
export function firstStoredMs({ properties, storeTimestamp }: StoredMessage): number {
  return Math.min(storeTimestamp, Number(properties.get(PropertyName.FIRST_STORED_MS)) || storeTimestamp);
}

/** Completes the copy of a message. It keeps the message's age, and ends no transaction a second time. */
export function asCopyOf(original: StoredMessage, copy: InternalMessage): InternalMessage {
  copy.properties.set(PropertyName.FIRST_STORED_MS, String(firstStoredMs(original)));
  // The light queues that list the original must not list it twice.
  copy.properties.delete(PropertyName.INNER_MULTI_DISPATCH);
  copy.properties.delete(PropertyName.INNER_MULTI_QUEUE_OFFSET);
  return { ...copy, sysFlag: copy.sysFlag & ~SysFlag.TRANSACTION_MASK, preparedTransactionOffset: 0 };
}

/**
 * Stores copies in their order, and resolves when they are synced and can be read. It has no time limit, because a copy
 * that is repeated after a slow sync would be a duplicate. It also resolves if the log is truncated, so check for that.
 * @throws GantryError STORE_UNWRITABLE, IO or DISK_FULL, in which case some of the copies may be stored.
 */
export async function storeAgain(
  store: MessageStore,
  copies: readonly InternalMessage[],
  storeHost: Uint8Array,
): Promise<void> {
  for (const copy of copies) {
    const { reason, status } = putInternal(store, copy, storeHost, () => {});
    if (status !== PutMessageStatus.PUT_OK) throw new GantryError('STORE_UNWRITABLE', reason);
  }
  await store.whenDispatched(store.watermarks.wrote);
  await store.flushLog();
}

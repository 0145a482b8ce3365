// Recognizes records that have lost bytes of their topic or properties in a crash. Unless enabledAppendPropCRC is on,
// no CRC covers these bytes, so all that shows the loss is zeros in their place.
//
// After a kill, the last record may be torn although its length field is right. The record's CRC does not reveal that,
// because it covers neither the topic nor the properties. Unwritten bytes are zeros, so the record counts as torn if
// its topic contains a zero byte, if its properties end with a zero byte, or if a whole sector of it is zeros. A client
// that really sends such properties can lose that message, unless `enabledAppendPropCRC` is set.
//
// RocketMQ lacks this check for torn records. So when Gantry writes to a mapped file, it writes a record's magic number
// last, and a Java broker that takes over sees no record until it is complete. After an interrupted system call or bulk
// copy, RocketMQ may still deliver an unacknowledged message with truncated properties. How RocketMQ's DLedger treats
// such a record is not tested.
//
// A replica truncates its log at a torn record even if intact records follow. Otherwise its log could differ from its
// master's for ever. For this rule, an unsynced record counts as torn if its topic contains a zero byte, if its
// properties end with a zero byte, or if eight zero bytes in its properties end a sector. The replica then copies the
// truncated part again from its master, and a `SYNC_MASTER` copies it from its slave. After a power failure under
// ASYNC_FLUSH, every broker on Linux truncates at such a record, because it had not promised that the unsynced messages
// would survive. In all other cases, the zeros may be the client's own, and acknowledged messages may follow. So the
// record stays, and the broker logs it.

import { indexOfByte, viewOf } from '../../../common/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../../message/index.ts';

/** A disk writes a sector completely or not at all. */
const SECTOR_BYTES = 512;
/**
 * `hasLostBytes` treats a run of zeros as lost bytes only if it is at least this long. A client may have sent a shorter
 * one.
 */
const MIN_LOST_BYTES = 8;

/**
 * Returns whether the record that begins at `bytes[start]`, at byte `position` of its file, has lost bytes of its topic
 * or properties in a power failure. Bytes that did not reach the disk are zeros: whole sectors, or everything up to the
 * record's end. A single byte 0 among others was sent by the client.
 */
export function looksTorn(bytes: Uint8Array, record: RecordView, start: number, position: number): boolean {
  const { propertiesStart, propertiesEnd } = record;
  if (hasTornTopic(bytes, record)) return true;
  if (propertiesEnd === propertiesStart) return false;
  if (bytes[propertiesEnd - 1] === 0) return true;
  // Checks, for each sector with properties, the part that belongs to the record.
  const toSector = start - position;
  let from = Math.max(start, propertiesStart - ((propertiesStart - toSector) % SECTOR_BYTES));
  while (from < propertiesEnd) {
    const end = Math.min(propertiesEnd, from - ((from - toSector) % SECTOR_BYTES) + SECTOR_BYTES);
    let i = from;
    while (i < end && bytes[i] === 0) i++;
    if (i === end) return true;
    from = end;
  }
  return false;
}

/**
 * Works like `looksTorn`, for a record anywhere in the part of the log that was not synced. Inside the properties it
 * demands a longer run of zeros, because a false alarm would also cut off the records after this one. Lost bytes reach
 * to the end of a sector or of the record.
 */
export function hasLostBytes(bytes: Uint8Array, record: RecordView, fileBytes: number): boolean {
  if (hasTornTopic(bytes, record)) return true;
  const { propertiesStart, propertiesEnd, totalSize, physicalOffset } = record;
  const start = propertiesEnd - totalSize;
  const inLastSector = ((physicalOffset % fileBytes) + totalSize) % SECTOR_BYTES;
  // A broker ends the properties with a separator, so a single zero is enough there.
  let isTorn = propertiesEnd > propertiesStart && bytes[propertiesEnd - 1] === 0;
  for (let end = propertiesEnd - inLastSector; !isTorn && end > propertiesStart; end -= SECTOR_BYTES) {
    isTorn = endsWithZeros(bytes, propertiesStart, end);
  }
  return isTorn && !propertyCrcHolds(bytes, viewOf(bytes), start, propertiesEnd);
}

function endsWithZeros(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start < MIN_LOST_BYTES) return false;
  for (let i = end - MIN_LOST_BYTES; i < end; i++) if (bytes[i] !== 0) return false;
  return true;
}

function hasTornTopic(bytes: Uint8Array, { topicStart, topicEnd }: RecordView): boolean {
  return indexOfByte(bytes, 0, topicStart, topicEnd) < topicEnd;
}

/** Returns whether the record at `at` ends with a correct property CRC. */
export function propertyCrcHolds(bytes: Uint8Array, view: DataView, at: number, end: number): boolean {
  return readRecord(bytes, view, at, end, Verify.PROPERTY_CRC, new RecordView()) === RecordOutcome.RECORD;
}

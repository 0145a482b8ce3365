// Compares single records of two logs, one of which may be damaged. Two logs can have intact but different records at
// one offset: one of them was truncated there, or is yet to be. A record is distinguished from others by its identity:
// queue offset, physical offset, flags, the producer's time and address with its port, and the store time.

import { peekI64, sameBytes, viewOf } from '../../../common/index.ts';
import {
  bornHostBytes,
  ENTRY_HEAD_BYTES,
  headBytesAt,
  MIN_RECORD_BYTES,
  PHYSICAL_OFFSET_AT,
  QUEUE_OFFSET_AT,
  SYS_FLAG_AT,
} from '../../../message/index.ts';

const BODY_CRC_AT = 8;
const BORN_TIME_AT = 40;
const BORN_HOST_AT = 48;
/** These bytes from the start of a frame include the identity of its record. */
export const WITNESS_BYTES: number = ENTRY_HEAD_BYTES + MIN_RECORD_BYTES;

/**
 * Tells whether `ours` and `theirs` begin with a frame of the same record. Both arrays start at `offset` of the log.
 */
export function isSameRecord(ours: Uint8Array, theirs: Uint8Array, offset: number): boolean {
  if (theirs.length < MIN_RECORD_BYTES) return false;
  const view = viewOf(theirs);
  const at = headBytesAt(view, 0);
  if (theirs.length < at + MIN_RECORD_BYTES || peekI64(view, at + PHYSICAL_OFFSET_AT) !== offset + at) return false;
  const from = at + QUEUE_OFFSET_AT;
  const to = storeTimeAt(view, at) + 8;
  return ours.length >= to && sameBytes(ours, from, theirs, from, to - from);
}

/**
 * Tells whether a record of another log contradicts ours at the same offset, whose body passes its CRC. It does so if
 * it has another body, or another time of birth and another store time. Such differences indicate another history, not
 * damage. Both arrays hold at least MIN_RECORD_BYTES.
 */
export function contradicts(ours: Uint8Array, theirs: Uint8Array): boolean {
  const ourView = viewOf(ours);
  const theirView = viewOf(theirs);
  if (ourView.getInt32(BODY_CRC_AT) !== theirView.getInt32(BODY_CRC_AT)) return true;
  // The times of two histories differ in several of their low bits. Damage flips one bit, or changes the high bits too.
  const isOtherTime = (field: number): boolean =>
    Math.abs(ourView.getInt32(field) - theirView.getInt32(field)) <= 8 &&
    differInSeveralBits(ourView, theirView, field);
  return isOtherTime(BORN_TIME_AT) && isOtherTime(storeTimeAt(ourView, 0));
}

function differInSeveralBits(a: DataView, b: DataView, at: number): boolean {
  const bits = a.getBigUint64(at) ^ b.getBigUint64(at);
  return (bits & (bits - 1n)) !== 0n;
}

function storeTimeAt(view: DataView, record: number): number {
  return record + BORN_HOST_AT + bornHostBytes(view.getInt32(record + SYS_FLAG_AT));
}

// Decides whether bytes from another copy of the log belong to the same history as ours. Two logs can have sound but
// different records at one offset: one of them was cut there, or is yet to be. Such bytes must never be put back.
//
// The proof rests on one fact. A log grows only at its end, and a replica copies it in order. So if two logs have the
// same record at one offset, they have the same bytes before it. A record is told from others by its identity: queue
// offset, physical offset, flags, the producer's time and address with its port, and the store time.

import { peekI64, sameBytes, viewOf } from '../../common/index.ts';
import {
  BLANK_BYTES,
  bornHostBytes,
  ENTRY_HEAD_BYTES,
  headBytesAt,
  MIN_RECORD_BYTES,
  PHYSICAL_OFFSET_AT,
  QUEUE_OFFSET_AT,
  RecordView,
  SYS_FLAG_AT,
  Verify,
} from '../../message/index.ts';
import { Found, LogReader, recordStarts } from '../scan/log-reader.ts';

const BORN_TIME_AT = 40;
const BORN_HOST_AT = 48;
/** These bytes from the start of a frame include the identity of its record. */
export const WITNESS_BYTES: number = ENTRY_HEAD_BYTES + MIN_RECORD_BYTES;

/** Tells whether both have the same record in the frame that begins at their first byte, which lies at `offset`. */
export function isSameRecord(ours: Uint8Array, theirs: Uint8Array, offset: number): boolean {
  if (theirs.length < MIN_RECORD_BYTES) return false;
  const view = viewOf(theirs);
  const at = headBytesAt(view, 0);
  if (theirs.length < at + MIN_RECORD_BYTES || peekI64(view, at + PHYSICAL_OFFSET_AT) !== offset + at) return false;
  const [from, to] = [at + QUEUE_OFFSET_AT, storeTimeAt(view, at) + 8];
  return ours.length >= to && sameBytes(ours, from, theirs, from, to - from);
}

/**
 * Tells whether our bytes hold a record that theirs don't: theirs have none at its place, or one with two other times.
 * Damage makes no such record. Both begin at `offset`.
 */
export function contradicts(ours: Uint8Array, theirs: Uint8Array, offset: number): boolean {
  const theirStarts = new Set(recordStarts(theirs, offset));
  const [ourView, theirView] = [viewOf(ours), viewOf(theirs)];
  const [reader, record] = [new LogReader(), new RecordView()];
  for (const start of recordStarts(ours.subarray(0, theirs.length), offset)) {
    const at = start - offset;
    reader.setWindow(ours.subarray(at, theirs.length), start, theirs.length - at, Number.POSITIVE_INFINITY);
    if (reader.next(Verify.BODY_CRC, record) !== Found.RECORD) continue;
    if (!theirStarts.has(start)) return true;
    const differs = (field: number): boolean => ourView.getBigInt64(field) !== theirView.getBigInt64(field);
    // Times of one history and another differ in their low bytes only, whereas garbage changes the high ones too.
    const isNear = (field: number): boolean => Math.abs(ourView.getInt32(field) - theirView.getInt32(field)) <= 8;
    const isOtherMessage = ourView.getInt32(at + 8) !== theirView.getInt32(at + 8);
    const times = [at + BORN_TIME_AT, storeTimeAt(ourView, at)];
    if (
      isOtherMessage ||
      times.every((field) => differs(field) && isNear(field) && !isOneBit(ourView, theirView, field))
    )
      return true;
  }
  return false;
}

/**
 * Returns the starts of the frames with which `bytes` fill [start, end) without a gap, and how many of the bytes count:
 * behind the head of a filler none do. Returns a reason instead if they hold anything but sound records.
 */
export function framesOf(
  bytes: Uint8Array,
  start: number,
  end: number,
  fileEnd: number,
): { frames: number[]; used: number } | string {
  const [reader, record] = [new LogReader(), new RecordView()];
  const frames: number[] = [];
  reader.setWindow(bytes, start, bytes.length, fileEnd);
  while (reader.position < end) {
    const at = reader.position;
    const found = reader.next(Verify.BODY_CRC, record);
    if (found === Found.DAMAGE) return `has no sound record at ${at} (${reader.reason})`;
    if (found === Found.TOO_FEW_BYTES) return `has no record that ends by ${end}`;
    if (found === Found.FILE_END)
      return end === fileEnd ? { frames, used: at + BLANK_BYTES - start } : 'has a filler there';
    frames.push(at);
  }
  return { frames, used: end - start };
}

function isOneBit(a: DataView, b: DataView, at: number): boolean {
  const bits = a.getBigUint64(at) ^ b.getBigUint64(at);
  return (bits & (bits - 1n)) === 0n;
}

function storeTimeAt(view: DataView, record: number): number {
  return record + BORN_HOST_AT + bornHostBytes(view.getInt32(record + SYS_FLAG_AT));
}

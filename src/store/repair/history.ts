// Decides whether bytes from another copy of the log belong to the same history as ours. Two logs can have sound but
// different records at one offset: one of them was cut there, or is yet to be. Such bytes must never be put back.
//
// The proof rests on one fact. A log grows only at its end, and a replica copies it in order. So if two logs have the
// same record at one offset, they have the same bytes before it. A record is distinguished from others by its identity:
// queue offset, physical offset, flags, the producer's time and address with its port, and the store time.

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
import { Found, LogReader, RECORD_HEAD_BYTES, recordStarts } from '../scan/log-reader.ts';
import { isFiller } from '../scan/resync.ts';
import type { SegmentFile } from '../segment/index.ts';

/** Records up to this size are found by `soundRecordsIn`, which searches backwards in steps of SEARCH_BYTES. */
const MAX_COMPARED_BYTES = 64 * 1024 * 1024;
const SEARCH_BYTES = 64 * 1024;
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
  const [from, to] = [at + QUEUE_OFFSET_AT, storeTimeAt(view, at) + 8];
  return ours.length >= to && sameBytes(ours, from, theirs, from, to - from);
}

/** Tells whether `bytes`, which begin at `offset`, include the identity of at least one record. */
export function hasWholeHead(bytes: Uint8Array, offset: number): boolean {
  const [first] = recordStarts(bytes, offset);
  return first !== undefined && first + MIN_RECORD_BYTES <= offset + bytes.length;
}

/**
 * Tells whether another log contradicts one of our records whose body passes its CRC. It does so if it has no record at
 * that offset, one with another body, or one with another time of birth and another store time. Such differences
 * indicate another history, not damage. Both arrays hold at least MIN_RECORD_BYTES from `offset` on.
 */
export function contradicts(ours: Uint8Array, theirs: Uint8Array, offset: number): boolean {
  const [theirStart] = recordStarts(theirs, offset);
  if (theirStart !== offset) return true;
  const [ourView, theirView] = [viewOf(ours), viewOf(theirs)];
  if (ourView.getInt32(BODY_CRC_AT) !== theirView.getInt32(BODY_CRC_AT)) return true;
  // The times of two histories differ in several of their low bits. Damage flips one bit, or changes the high bits too.
  const isOtherTime = (field: number): boolean =>
    Math.abs(ourView.getInt32(field) - theirView.getInt32(field)) <= 8 &&
    differInSeveralBits(ourView, theirView, field);
  return isOtherTime(BORN_TIME_AT) && isOtherTime(storeTimeAt(ourView, 0));
}

/**
 * Returns the records that have a byte in [start, end) and whose bodies pass their CRC, by their offsets. The first and
 * the last may reach far beyond that range. `read` returns bytes of `file`.
 */
export async function soundRecordsIn(
  file: SegmentFile,
  start: number,
  end: number,
  read: (from: number, to: number) => Promise<Uint8Array>,
): Promise<Map<number, Uint8Array>> {
  const [reader, view] = [new LogReader(), new RecordView()];
  const records = new Map<number, Uint8Array>();
  // The search goes backwards, until it has met a record that begins at or before `start`.
  let [from, to] = [start, end];
  for (let isDone = false; !isDone; [from, to] = [Math.max(file.base, from - SEARCH_BYTES), from]) {
    const bytes = await read(from, Math.min(file.end, to + RECORD_HEAD_BYTES));
    isDone = from === file.base || start - from >= MAX_COMPARED_BYTES;
    for (const at of recordStarts(bytes, from)) {
      isDone ||= at <= start;
      const size = viewOf(bytes).getInt32(at - from);
      const isPossible = size >= MIN_RECORD_BYTES && size <= Math.min(MAX_COMPARED_BYTES, file.end - at);
      if (!isPossible || at >= to || at + size <= start) continue;
      const isInWindow = at + size <= from + bytes.length;
      const record = isInWindow ? bytes.subarray(at - from, at - from + size) : await read(at, at + size);
      reader.setWindow(record, at, size, Number.POSITIVE_INFINITY);
      if (reader.next(Verify.BODY_CRC, view) === Found.RECORD) records.set(at, record);
    }
  }
  return records;
}

/**
 * Checks that `bytes` fill [start, end) with sound frames, without a gap. Returns the starts of these frames, and in
 * `used` the number of bytes up to `end` or to the end of a filler's head. Otherwise it returns what is wrong.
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

/** Returns the start of the file's filler, if it is in `bytes`. Its size field is the distance to the file's end. */
export function fillerIn(bytes: Uint8Array, start: number, file: SegmentFile): number | undefined {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  // The plain filler has its magic after the size, and DLedger's has it before the size.
  for (const [magic, before] of [['cbd43194', 4] as const, ['ffffffff', 0] as const]) {
    const needle = Buffer.from(magic, 'hex');
    for (let at = buffer.indexOf(needle, before); at >= 0; at = buffer.indexOf(needle, at + 1)) {
      const [filler, sizeAt] = [start + at - before, before > 0 ? at - 4 : at + 4];
      if (sizeAt + 4 <= buffer.length && buffer.readInt32BE(sizeAt) === file.end - filler && isFiller(file, filler))
        return filler;
    }
  }
  return undefined;
}

function differInSeveralBits(a: DataView, b: DataView, at: number): boolean {
  const bits = a.getBigUint64(at) ^ b.getBigUint64(at);
  return (bits & (bits - 1n)) !== 0n;
}

function storeTimeAt(view: DataView, record: number): number {
  return record + BORN_HOST_AT + bornHostBytes(view.getInt32(record + SYS_FLAG_AT));
}

// Finds the next sound record behind damaged bytes. The size of a damaged record can't be trusted, so its successor is searched
// for: it has the right magic and CRC, and names its own position as its physical offset. Old bytes, and copies of records inside
// message bodies, name another position.

import { peekI64, viewOf } from '../../common/index.ts';
import {
  BLANK_BYTES,
  frameSizeAt,
  isFillerAt,
  MAGIC_V1,
  MAGIC_V2,
  MIN_RECORD_BYTES,
  PHYSICAL_OFFSET_AT,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../message/index.ts';
import type { SegmentFile } from '../segment/index.ts';

const STEP_BYTES = 1024 * 1024;
/** Bytes of a record's head up to and including its physical offset. */
const HEAD_BYTES = PHYSICAL_OFFSET_AT + 8;
/** The bytes that all record magics have in common, and the magic of a filler. */
const RECORD_START: Buffer = Buffer.from([0xda, 0xa3, 0x20]);
const BLANK: Buffer = Buffer.from([0xcb, 0xd4, 0x31, 0x94]);

/** Damaged bytes in one file of the log, up to the next sound record. */
export interface DamagedRun {
  file: SegmentFile;
  /** Physical offsets. */
  start: number;
  end: number;
  /** Whether it is a single record, whose size field is credible. */
  isOne: boolean;
  reason: string;
}

/**
 * Finds the end of the damaged bytes that begin at `start`: the next sound record or filler, but at most `limit` (a known
 * boundary) or the file's end. If the size of the bad record leads to another record, that is the end.
 */
export function damagedRun(
  file: SegmentFile,
  start: number,
  limit: number,
  verify: Verify,
  reason: string,
): DamagedRun {
  const stop = Math.min(limit, file.end);
  const head = bytesAt(file, start, HEAD_BYTES);
  const size = head === undefined ? 0 : viewOf(head).getInt32(0);
  const end = start + size;
  if (size >= MIN_RECORD_BYTES && end <= stop && (end === limit || leadsOn(file, end)))
    return { file, start, end, isOne: true, reason };
  return { file, start, end: nextSound(file, start + 1, stop, verify), isOne: false, reason };
}

/** Start of the next sound record or filler in [from, stop); `stop` if there is none. */
export function nextSound(file: SegmentFile, from: number, stop: number, verify: Verify): number {
  const step = Buffer.alloc(Math.min(STEP_BYTES, Math.max(8, stop - from)));
  // Steps overlap, since a magic may lie across two of them.
  for (let at = from; at + 8 <= stop; at += step.length - 7) {
    const got = file.handle().readSync(step, 0, Math.min(step.length, file.end - at), at - file.base);
    const bytes = step.subarray(0, got);
    let record = bytes.indexOf(RECORD_START, 4);
    let filler = bytes.indexOf(BLANK, 4);
    while (record >= 0 || filler >= 0) {
      const isNext = filler < 0 || (record >= 0 && record < filler);
      const place = at + (isNext ? record : filler) - 4;
      if (place >= stop) return stop;
      if (isNext ? isSound(file, place, verify) : isFiller(file, place)) return place;
      if (isNext) record = bytes.indexOf(RECORD_START, record + 1);
      else filler = bytes.indexOf(BLANK, filler + 1);
    }
    if (got < step.length) break;
  }
  return stop;
}

/**
 * The record at an offset, if its fields are consistent and it names this offset. With the default `verify`, CRCs are not
 * checked.
 */
export function recordLike(
  file: SegmentFile,
  offset: number,
  verify: Verify = Verify.STRUCTURE,
): { bytes: Uint8Array; record: RecordView } | undefined {
  const head = bytesAt(file, offset, HEAD_BYTES);
  if (head === undefined) return undefined;
  const view = viewOf(head);
  const magic = view.getInt32(4);
  if ((magic !== MAGIC_V1 && magic !== MAGIC_V2) || peekI64(view, PHYSICAL_OFFSET_AT) !== offset) return undefined;
  const size = view.getInt32(0);
  if (size < MIN_RECORD_BYTES || size > file.end - offset - BLANK_BYTES) return undefined;
  const bytes = bytesAt(file, offset, size)!;
  const record = new RecordView();
  return readRecord(bytes, viewOf(bytes), 0, size, verify, record) === RecordOutcome.RECORD
    ? { bytes, record }
    : undefined;
}

/** Reads [offset, offset + length); undefined if the file ends before. */
export function bytesAt(file: SegmentFile, offset: number, length: number): Uint8Array | undefined {
  if (offset + length > file.end) return undefined;
  const bytes = new Uint8Array(length);
  return file.handle().readSync(bytes, 0, length, offset - file.base) === length ? bytes : undefined;
}

export function isFiller(file: SegmentFile, offset: number): boolean {
  const head = bytesAt(file, offset, BLANK_BYTES);
  if (head === undefined) return false;
  const view = viewOf(head);
  return isFillerAt(view, 0) && frameSizeAt(view, 0) === file.end - offset;
}

/** Whether the head of a record or a filler stands there. The record itself may be damaged. */
function leadsOn(file: SegmentFile, offset: number): boolean {
  if (isFiller(file, offset)) return true;
  const head = bytesAt(file, offset, HEAD_BYTES);
  if (head === undefined) return false;
  const view = viewOf(head);
  const magic = view.getInt32(4);
  return (magic === MAGIC_V1 || magic === MAGIC_V2) && peekI64(view, PHYSICAL_OFFSET_AT) === offset;
}

function isSound(file: SegmentFile, offset: number, verify: Verify): boolean {
  return recordLike(file, offset, verify) !== undefined;
}

// Looks at single places of a log file, and finds the next intact record after damaged bytes.

import { viewOf } from '../../../common/index.ts';
import { BLANK_BYTES, frameSizeAt, isFillerAt, MIN_RECORD_BYTES, RecordView, Verify } from '../../../message/index.ts';
import type { SegmentFile } from '../segment/index.ts';
import { Found, LogReader, RECORD_HEAD_BYTES, recordStarts } from './log-reader.ts';

const STEP_BYTES = 1024 * 1024;
/** The magic of a filler. */
const BLANK: Buffer = Buffer.from([0xcb, 0xd4, 0x31, 0x94]);

/** The damaged bytes in one file of the log, up to the next intact record. */
export interface DamagedRun {
  file: SegmentFile;
  /** `start` and `end` are physical offsets. */
  start: number;
  end: number;
  /** Whether the run is a single record whose size field leads to the next record. */
  isOne: boolean;
  reason: string;
}

/**
 * Finds the end of the damaged bytes that begin at `start`: the next intact record or filler, but at most `limit` (a
 * known boundary) or the file's end. If the size of the bad record leads to another record, that is the end.
 */
export function damagedRun(
  file: SegmentFile,
  start: number,
  limit: number,
  verify: Verify,
  reason: string,
): DamagedRun {
  const stop = Math.min(limit, file.end);
  const head = bytesAt(file, start, RECORD_HEAD_BYTES);
  const size = head === undefined ? 0 : viewOf(head).getInt32(0);
  const end = start + size;
  if (size >= MIN_RECORD_BYTES && end <= stop && (end === limit || isFiller(file, end) || hasRecordHead(file, end))) {
    return { file, start, end, isOne: true, reason };
  }
  return { file, start, end: nextIntact(file, start + 1, stop, verify), isOne: false, reason };
}

/** Returns the start of the next intact record or filler in [from, stop); `stop` if there is none. */
export function nextIntact(file: SegmentFile, from: number, stop: number, verify: Verify): number {
  const step = Buffer.alloc(Math.min(STEP_BYTES, Math.max(0, stop - from)) + RECORD_HEAD_BYTES);
  let found = stop;
  for (let at = from; found === stop && at + BLANK_BYTES <= stop; at += STEP_BYTES) {
    const bytes = step.subarray(
      0,
      file.handle().readSync(step, 0, Math.min(step.length, file.end - at), at - file.base),
    );
    for (const place of recordStarts(bytes, at)) {
      if (place < found && recordLike(file, place, verify) !== undefined) found = place;
    }
    for (let i = bytes.indexOf(BLANK, 4); i >= 0 && at + i - 4 < found; i = bytes.indexOf(BLANK, i + 1)) {
      if (isFiller(file, at + i - 4)) found = at + i - 4;
    }
  }
  return found;
}

/**
 * Returns the record at an offset, if its fields are consistent and it names this offset. With the default `verify`,
 * CRCs are not checked.
 */
export function recordLike(
  file: SegmentFile,
  offset: number,
  verify: Verify = Verify.STRUCTURE,
): { bytes: Uint8Array; record: RecordView } | undefined {
  const found = hasRecordHead(file, offset) ? frameAt(file, offset, verify) : undefined;
  return found !== undefined && found.bytes.length <= file.end - offset - BLANK_BYTES ? found : undefined;
}

/** Returns the intact record or DLedger entry that begins at an offset, if there is one. */
export function frameAt(
  file: SegmentFile,
  offset: number,
  verify: Verify,
): { bytes: Uint8Array; record: RecordView } | undefined {
  const reader = new LogReader();
  const record = new RecordView();
  // The first round reads the size, and the second one the frame.
  for (let size = BLANK_BYTES; size > reader.length; size = reader.wantedBytes) {
    const bytes = bytesAt(file, offset, size);
    if (bytes === undefined) break;
    reader.setWindow(bytes, offset, size, file.end);
    const found = reader.next(verify, record);
    if (found !== Found.TOO_FEW_BYTES) return found === Found.RECORD ? { bytes, record } : undefined;
  }
  return undefined;
}

/** Reads [offset, offset + length). Returns undefined if the file is too short. */
export function bytesAt(file: SegmentFile, offset: number, length: number): Uint8Array | undefined {
  if (offset + length > file.end) return undefined;
  const bytes = new Uint8Array(length);
  return file.handle().readSync(bytes, 0, length, offset - file.base) === length ? bytes : undefined;
}

export function isFiller(file: SegmentFile, offset: number): boolean {
  const head = bytesAt(file, offset, BLANK_BYTES);
  return head !== undefined && isFillerAt(viewOf(head), 0) && frameSizeAt(viewOf(head), 0) === file.end - offset;
}

/** Returns whether the head of a record is at an offset. The rest of the record may be damaged. */
function hasRecordHead(file: SegmentFile, offset: number): boolean {
  const head = bytesAt(file, offset, RECORD_HEAD_BYTES);
  return head !== undefined && [...recordStarts(head, offset)].length > 0;
}

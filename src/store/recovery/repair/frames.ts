// Finds and checks the frames in a range of the log that may be damaged, or that another copy has sent.

import { viewOf } from '../../../common/index.ts';
import { BLANK_BYTES, MIN_RECORD_BYTES, RecordView, Verify } from '../../../message/index.ts';
import { Found, isFiller, LogReader, RECORD_HEAD_BYTES, recordStarts } from '../../log/scan/index.ts';
import type { SegmentFile } from '../../log/segment/index.ts';

/** Records up to this size are found by `intactRecordsIn`, which searches backwards in steps of SEARCH_BYTES. */
const MAX_COMPARED_BYTES = 64 * 1024 * 1024;
const SEARCH_BYTES = 64 * 1024;

/** Tells whether `bytes`, which begin at `offset`, include the identity of at least one record. */
export function hasWholeHead(bytes: Uint8Array, offset: number): boolean {
  const [first] = recordStarts(bytes, offset);
  return first !== undefined && first + MIN_RECORD_BYTES <= offset + bytes.length;
}

/**
 * Returns the records that have a byte in [start, end) and whose bodies pass their CRC, by their offsets. The first and
 * the last may reach far beyond that range. `read` returns bytes of `file`.
 */
export async function intactRecordsIn(
  file: SegmentFile,
  start: number,
  end: number,
  read: (from: number, to: number) => Promise<Uint8Array>,
): Promise<Map<number, Uint8Array>> {
  const reader = new LogReader();
  const view = new RecordView();
  const records = new Map<number, Uint8Array>();
  // The search goes backwards, until it has met a record that begins at or before `start`.
  let from = start;
  let to = end;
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
 * Checks that `bytes` fill [start, end) with intact frames, without a gap. Returns the starts of these frames, and in
 * `used` the number of bytes up to `end` or to the end of a filler's head. Otherwise it returns what is wrong.
 */
export function framesOf(
  bytes: Uint8Array,
  start: number,
  end: number,
  fileEnd: number,
): { frames: number[]; used: number } | string {
  const reader = new LogReader();
  const record = new RecordView();
  const frames: number[] = [];
  reader.setWindow(bytes, start, bytes.length, fileEnd);
  while (reader.position < end) {
    const at = reader.position;
    const found = reader.next(Verify.BODY_CRC, record);
    if (found === Found.DAMAGE) return `has no intact record at ${at} (${reader.reason})`;
    if (found === Found.TOO_FEW_BYTES) return `has no record that ends by ${end}`;
    if (found === Found.FILE_END) {
      return end === fileEnd ? { frames, used: at + BLANK_BYTES - start } : 'has a filler there';
    }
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
      const filler = start + at - before;
      const sizeAt = before > 0 ? at - 4 : at + 4;
      if (sizeAt + 4 <= buffer.length && buffer.readInt32BE(sizeAt) === file.end - filler && isFiller(file, filler)) {
        return filler;
      }
    }
  }
  return undefined;
}

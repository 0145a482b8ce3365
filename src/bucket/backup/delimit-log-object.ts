// Decides where a log object ends: after the last whole record in the bytes that were read, or after the filler (the
// padding that ends a file).

import { crc32, viewOf } from '../../common/index.ts';
import { BLANK_BYTES, ENTRY_HEAD_BYTES, headBytesAt, RecordView, Verify } from '../../message/index.ts';
import { atOnce, Found, LogReader, type PausableWork, recordStarts } from '../../store/index.ts';
import type { LogObject } from '../format/index.ts';

export interface Cut {
  /** Physical offsets: the end of the log object, the end of its stored bytes, and the start of its last record. */
  end: number;
  storedEnd: number;
  last: number;
  newestMs: number;
  /** Describes the first damaged place in the log object, if there is one. */
  damage: string | undefined;
}

export interface Window {
  /** These are the bytes of the log from `start` on. */
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly fileEnd: number;
  /** The log object must not reach beyond this physical offset, which is the end of a record. */
  readonly limit: number;
}

/** A size field with a higher value is corrupt, since no setting lets a record grow so long. */
const MAX_RECORD_BYTES = 512 * 1024 * 1024;
const STEP_BYTES = 128 * 1024;

/**
 * Returns where the log object ends, or the number of bytes that the window needs for its first record. Damaged bytes
 * go into the log object as they are, so that they don't keep the records after them out of the bucket.
 */
export function delimitLogObject(window: Window, verify: Verify): Cut | number {
  return atOnce(delimitInSteps(window, verify));
}

/**
 * Describes the log object [start, end) whose stored bytes are `bytes`. Returns undefined if no record or file ends
 * there.
 */
export function logObjectOf(
  bytes: Uint8Array,
  start: number,
  end: number,
  writer: string,
  fileSize: number,
): LogObject | undefined {
  const cut = delimitLogObject(
    { bytes, start, fileEnd: start - (start % fileSize) + fileSize, limit: end },
    Verify.STRUCTURE,
  );
  if (typeof cut === 'number' || cut.end !== end) return undefined;
  const { last, newestMs } = cut;
  const lastCrc = crc32(bytes, last - start, bytes.length);
  return { level: 0, start, end, writer, newestMs, stored: bytes.length, last, lastCrc };
}

export function* delimitInSteps({ bytes, start, fileEnd, limit }: Window, verify: Verify): PausableWork<Cut | number> {
  const reader = new LogReader();
  const record = new RecordView();
  const windowEnd = start + bytes.length;
  const cut: Cut = { end: start, storedEnd: start, last: start, newestMs: 0, damage: undefined };
  reader.setWindow(bytes, start, bytes.length, fileEnd);
  let stepEnd = start + STEP_BYTES;
  while (reader.position < windowEnd) {
    const at = reader.position;
    if (at >= stepEnd) {
      stepEnd = at + STEP_BYTES;
      yield;
    }
    const found = reader.next(verify, record);
    if (found === Found.RECORD) {
      cut.last = at;
      if (record.storeTimestamp > cut.newestMs) cut.newestMs = record.storeTimestamp;
      continue;
    }
    if (found === Found.FILE_END) return { ...cut, end: fileEnd, storedEnd: at + BLANK_BYTES };
    const wanted = reader.wantedBytes;
    if (found === Found.TOO_FEW_BYTES && at + wanted <= limit && wanted <= MAX_RECORD_BYTES) {
      if (at === start) return wanted;
      break;
    }
    cut.damage ??= `at ${at}: ${found === Found.DAMAGE ? reader.reason : 'a size that leads beyond the log'}`;
    reader.position = nextFrame(bytes, start, at) ?? windowEnd;
  }
  return { ...cut, end: reader.position, storedEnd: reader.position };
}

/** Returns where the first frame after the damaged one at `damagedAt` seems to begin. */
function nextFrame(bytes: Uint8Array, start: number, damagedAt: number): number | undefined {
  const view = viewOf(bytes);
  for (const record of recordStarts(bytes.subarray(damagedAt + 1 - start), damagedAt + 1)) {
    const head = record - ENTRY_HEAD_BYTES;
    const frame = head >= start && headBytesAt(view, head - start) > 0 ? head : record;
    if (frame > damagedAt) return frame;
  }
  return undefined;
}

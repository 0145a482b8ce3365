// Reads and writes the frames of a log. A log has one of two layouts: plain records, or DLedger entries, in which each
// record has a head before it. A frame is a record together with that head, if there is one. The first eight bytes of a
// frame tell the layouts apart, so callers need not know which one they read.
//
//   plain     [ record ]                       filler  [ size | 0xcbd43194 ]
//   DLedger   [ entry head, 48 | record ]      filler  [ -1 | size ]

import { peekI64, writeI64 } from '../common/index.ts';
import { BLANK_BYTES, MAGIC_BLANK } from './layout.ts';
import { RecordOutcome, type RecordView, readRecord, type Verify } from './record-reader.ts';

export const ENTRY_HEAD_BYTES = 48;
export const ENTRY_MAGIC = 1;
const ENTRY_FILLER = -1;
/**
 * The positions of the fields in the head of an entry. Bytes 32 to 43 hold DLedger's channel and two CRCs, which are
 * always 0.
 */
const EntryAt = { SIZE: 4, INDEX: 8, TERM: 16, POS: 24, BODY_SIZE: 44 } as const;

/** The fields have DLedger's names. `pos` and `size` include the head. */
export interface EntryHead {
  index: number;
  term: number;
  pos: number;
  size: number;
}

/** Does the same as `readRecord`, and sets `out.headBytes`. The next frame begins `out.frameSize` bytes later. */
export function readFrame(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  end: number,
  verify: Verify,
  out: RecordView,
): RecordOutcome {
  out.headBytes = 0;
  if (end - start < BLANK_BYTES || !isOfLedger(view, start)) return readRecord(bytes, view, start, end, verify, out);
  const size = view.getInt32(start + EntryAt.SIZE);
  if (view.getInt32(start) === ENTRY_FILLER) {
    out.totalSize = size;
    return RecordOutcome.BLANK;
  }
  if (end - start < size) return RecordOutcome.SHORT;
  const outcome = readRecord(bytes, view, start + ENTRY_HEAD_BYTES, start + size, verify, out);
  out.headBytes = ENTRY_HEAD_BYTES;
  if (
    outcome === RecordOutcome.RECORD &&
    size === out.frameSize &&
    view.getInt32(start + EntryAt.BODY_SIZE) === out.totalSize &&
    peekI64(view, start + EntryAt.POS) === out.frameOffset
  ) {
    out.entryIndex = peekI64(view, start + EntryAt.INDEX);
    out.entryTerm = peekI64(view, start + EntryAt.TERM);
    return outcome;
  }
  out.reason = `in a DLedger entry: ${outcome === RecordOutcome.BAD ? out.reason : 'head and record disagree'}`;
  return RecordOutcome.BAD;
}

/** Returns the length that the first eight bytes of a frame or filler state. */
export function frameSizeAt(view: DataView, at: number): number {
  return view.getInt32(isOfLedger(view, at) ? at + EntryAt.SIZE : at);
}

/** Returns the number of bytes from the start of a frame to its record. Reads eight bytes. */
export function headBytesAt(view: DataView, at: number): number {
  return view.getInt32(at) === ENTRY_MAGIC && isOfLedger(view, at) ? ENTRY_HEAD_BYTES : 0;
}

export function isFillerAt(view: DataView, at: number): boolean {
  return isOfLedger(view, at) ? view.getInt32(at) === ENTRY_FILLER : view.getInt32(at + 4) === MAGIC_BLANK;
}

export function writeFiller(view: DataView, at: number, size: number, hasEntries: boolean): void {
  view.setInt32(at, hasEntries ? ENTRY_FILLER : size);
  view.setInt32(at + 4, hasEntries ? size : MAGIC_BLANK);
}

export function writeEntryHead(
  view: DataView,
  at: number,
  index: number,
  term: number,
  pos: number,
  size: number,
): void {
  view.setInt32(at, ENTRY_MAGIC);
  view.setInt32(at + EntryAt.SIZE, size);
  writeI64(view, at + EntryAt.INDEX, index);
  writeI64(view, at + EntryAt.TERM, term);
  writeI64(view, at + EntryAt.POS, pos);
  for (let i = EntryAt.POS + 8; i < EntryAt.BODY_SIZE; i += 4) view.setInt32(at + i, 0);
  view.setInt32(at + EntryAt.BODY_SIZE, size - ENTRY_HEAD_BYTES);
}

export function readEntryHead(view: DataView, at: number): EntryHead {
  return {
    index: peekI64(view, at + EntryAt.INDEX),
    term: peekI64(view, at + EntryAt.TERM),
    pos: peekI64(view, at + EntryAt.POS),
    size: view.getInt32(at + EntryAt.SIZE),
  };
}

/**
 * Tells the layouts apart by the second i32: in DLedger's it is a size, in the plain one a magic, which is negative.
 */
function isOfLedger(view: DataView, at: number): boolean {
  return view.getInt32(at + EntryAt.SIZE) >= BLANK_BYTES && Math.abs(view.getInt32(at)) === ENTRY_MAGIC;
}

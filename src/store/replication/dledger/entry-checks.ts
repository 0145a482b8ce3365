// Checks the bytes of DLedger entries, as a leader has sent them or as they were read from the log.

import { GantryError, viewOf } from '../../../common/index.ts';
import {
  BLANK_BYTES,
  ENTRY_HEAD_BYTES,
  frameSizeAt,
  headBytesAt,
  RecordOutcome,
  type RecordView,
  readFrame,
  Verify,
} from '../../../message/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { EntryIndex } from './entry-index.ts';

/** Holds whole entries in a row, up to and including the index `last`. */
export interface Entries {
  readonly bytes: Uint8Array;
  readonly last: number;
}

/** Reads the entry at `at` into `record`. @throws GantryError MESSAGE if there is no valid entry. */
export function checkEntry(bytes: Uint8Array, view: DataView, at: number, record: RecordView): void {
  const outcome = readFrame(bytes, view, at, bytes.length, Verify.STRUCTURE, record);
  const isEntry = outcome === RecordOutcome.RECORD && record.headBytes > 0;
  if (isEntry && record.entryIndex >= 0 && Number.isSafeInteger(record.entryIndex + record.entryTerm)) return;
  const reason = outcome === RecordOutcome.BAD ? record.reason : 'no whole entry';
  throw new GantryError('MESSAGE', `byte ${at} of the leader's entries: ${reason}`);
}

export function misplaced(index: number, pos: number, here: number | string): GantryError {
  const advice = 'all members need the same mappedFileSizeCommitLog';
  return new GantryError('STORE_FILE_SIZE', `the leader has entry ${index} at ${pos}, not at ${here}; ${advice}`);
}

/** Returns the entries that lie completely in the first `length` bytes. `first` is the index of the first entry. */
export function wholeEntries(bytes: Uint8Array, length: number, first: number): Entries {
  const view = viewOf(bytes);
  let at = 0;
  let last = first - 1;
  for (; at + ENTRY_HEAD_BYTES <= length && headBytesAt(view, at) > 0 && at + frameSizeAt(view, at) <= length; last++) {
    at += frameSizeAt(view, at);
  }
  if (at === 0) throw new GantryError('STORE_DAMAGED', `the log has no entry ${first} where its index says`);
  return { bytes: bytes.subarray(0, at), last };
}

/** Checks that an entry follows the last one, and has the place that it would get in this log. @throws GantryError */
export function checkPlace(
  { entryIndex, entryTerm, frameOffset, frameSize }: RecordView,
  index: EntryIndex,
  log: CommitLog,
): void {
  const { end, endTerm } = index;
  if ((end >= 0 && entryIndex !== end + 1) || entryTerm < endTerm) {
    throw new GantryError(
      'MESSAGE',
      `entry ${entryIndex} of term ${entryTerm} cannot follow ${end} of term ${endTerm}`,
    );
  }
  const { wrote, fileSize } = log;
  const room = fileSize - (wrote % fileSize);
  // After a failed write, the leader may have closed its file early, because a longer entry than this one did not
  // fit.
  const isInNextFile = frameSize + BLANK_BYTES > room || (room < fileSize && frameOffset === wrote + room);
  const place = isInNextFile ? wrote + room : wrote;
  if (frameOffset !== place || !log.fits(frameSize)) throw misplaced(entryIndex, frameOffset, place);
}

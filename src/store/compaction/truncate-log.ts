// Truncates the end of a compaction log after the CommitLog was truncated. What follows the truncation is overwritten, so
// that it can't be read after a restart.

import { firstReached, unlessFailing, viewOf } from '../../common/index.ts';
import { MIN_RECORD_BYTES, RecordOutcome, type RecordView, readRecord, Verify } from '../../message/index.ts';
import { type SegmentFile, zeroTail } from '../log/segment/index.ts';
import { CompactionUnit, UNIT_BYTES } from './compaction-format.ts';
import type { CompactionSegment, SegmentList } from './segment-list.ts';

const STEP_UNITS = 1424;

/**
 * Removes all records with a queue offset of `keepBelow` or more, durably. Returns their number.
 * @throws GantryError IO, DISK_FULL.
 */
export function truncateSegments(list: SegmentList, keepBelow: number): number {
  if (list.maxOffset <= keepBelow) return 0;
  list.dropUnwritten((segment) => {
    const unit = new CompactionUnit();
    return segment.units > 0 && readUnit(segment, segment.units - 1, unit) ? unit.queueOffset : -1;
  });
  let removed = 0;
  for (let segment = list.last; segment !== undefined; segment = list.last) {
    if (segment.units > 0 && segment.lastOffset < keepBelow) break;
    if (segment.units > 0 && segment.firstOffset < keepBelow) {
      const keep = unitsBelow(segment, 'queueOffset', keepBelow);
      removed += segment.units - keep;
      endAt(segment, keep);
      break;
    }
    removed += segment.units;
    removeSegment(list, segment);
  }
  return removed;
}

/**
 * Deletes the last segment. The queue file goes first, so that no unit is left without its record.
 * @throws GantryError IO.
 */
export function removeSegment(list: SegmentList, segment: CompactionSegment): void {
  for (const file of [segment.queue, segment.log]) {
    file.close();
    list.fs.remove(file.path);
  }
  list.segments = list.segments.filter((other) => other !== segment);
  list.namesChanged();
  // After a failure, the next sync of the list syncs the folder.
  unlessFailing(() => {
    for (const folder of [list.queueFolder, list.logFolder]) list.fs.syncDirectory(folder);
  });
}

/**
 * Ends a segment after its first `units` units, and invalidates the rest on disk.
 * @throws GantryError IO, DISK_FULL: repeat it then.
 */
export function endAt(segment: CompactionSegment, units: number): void {
  const unit = new CompactionUnit();
  const found = units > 0 && readUnit(segment, units - 1, unit);
  const logEnd = found ? unit.position + unit.size - segment.base : 0;
  zeroBehind(segment.queue, units * UNIT_BYTES);
  zeroBehind(segment.log, logEnd);
  segment.units = segment.unitsWritten = units;
  segment.logEnd = segment.logWritten = logEnd;
  segment.lastOffset = found ? unit.queueOffset : -1;
  if (!found) segment.firstOffset = -1;
  segment.isClosed = false;
}

function zeroBehind(file: SegmentFile, from: number): void {
  zeroTail(file, from, Number.POSITIVE_INFINITY);
  file.handle().syncSync();
}

/** Reads a unit synchronously. Returns false if it is invalid. */
export function readUnit(segment: CompactionSegment, index: number, unit: CompactionUnit): boolean {
  const bytes = new Uint8Array(UNIT_BYTES);
  const got = segment.queue.handle().readSync(bytes, 0, UNIT_BYTES, index * UNIT_BYTES);
  return got === UNIT_BYTES && unit.read(viewOf(bytes), 0);
}

/** Returns the record at a position of the log file and fills `record`, or undefined if no valid one ends by `end`. */
export function recordBytesAt(
  segment: CompactionSegment,
  at: number,
  end: number,
  record: RecordView,
): Uint8Array | undefined {
  const head = new Uint8Array(MIN_RECORD_BYTES);
  if (at + head.length > end) return undefined;
  segment.log.handle().readSync(head, 0, head.length, at);
  const size = viewOf(head).getInt32(0);
  if (size < head.length || at + size > end) return undefined;
  const bytes = new Uint8Array(size);
  const got = segment.log.handle().readSync(bytes, 0, size, at);
  const outcome = readRecord(bytes, viewOf(bytes), 0, got, Verify.BODY_CRC, record);
  return outcome === RecordOutcome.RECORD && record.physicalOffset === segment.base + at ? bytes : undefined;
}

/** Returns the number of a segment's units whose `field` is below `limit`. */
export function unitsBelow(segment: CompactionSegment, field: 'queueOffset' | 'position', limit: number): number {
  const unit = new CompactionUnit();
  return firstReached(0, segment.units, (n) => !readUnit(segment, n, unit) || unit[field] >= limit);
}

/**
 * Passes the units of a queue file to `visit`, from index `first` on, until a unit is invalid or `visit` returns false.
 */
export function scanUnits(
  file: SegmentFile,
  first: number,
  visit: (unit: CompactionUnit, index: number) => boolean,
): void {
  const unit = new CompactionUnit();
  const bytes = new Uint8Array(STEP_UNITS * UNIT_BYTES);
  const view = viewOf(bytes);
  for (let index = first; index * UNIT_BYTES < file.size;) {
    const wanted = Math.min(bytes.length, file.size - index * UNIT_BYTES);
    const got = Math.floor(file.handle().readSync(bytes, 0, wanted, index * UNIT_BYTES) / UNIT_BYTES);
    if (got === 0) return;
    for (let i = 0; i < got; i++, index++) {
      if (!unit.read(view, i * UNIT_BYTES) || !visit(unit, index)) return;
    }
  }
}

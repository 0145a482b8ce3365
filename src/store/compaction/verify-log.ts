// Compares a compaction log with the CommitLog when it is opened. Removes records that the CommitLog lost, and
// re-copies records that a power failure left half written.

import { viewOf } from '../../common/index.ts';
import { BLANK_BYTES, PHYSICAL_OFFSET_AT, RecordView, readRecord, Verify } from '../../message/index.ts';
import { CompactionUnit, UNSYNCED_BYTES } from './compaction-format.ts';
import type { CompactionLog } from './compaction-log.ts';
import { KeyLook } from './record-copy.ts';
import { faultOf } from './record-walk.ts';
import { originalOf, repairRecord } from './repair.ts';
import type { CompactionSegment } from './segment-list.ts';
import { readUnit, removeSegment, truncateSegments, unitsBelow } from './truncate-log.ts';

/**
 * After an unclean stop, this many bytes at the end of the log are checked. A log is synced within a second once it has
 * UNSYNCED_BYTES, and twice that leaves a margin.
 */
const DOUBT_BYTES = 2 * UNSYNCED_BYTES;

/** Deletes all files of a log, so that it is copied from the CommitLog again. @throws GantryError IO. */
export function clearLog(log: CompactionLog): void {
  const { list, parts } = log;
  log.reads.generation++;
  for (let segment = list.last; segment !== undefined; segment = list.last) removeSegment(list, segment);
  parts.positions.set(log.name, -1);
}

/** Makes a newly opened log consistent with the CommitLog. @throws GantryError IO, DISK_FULL. */
export async function verifyLog(
  log: CompactionLog,
  hollow: readonly CompactionSegment[],
  clean: boolean,
): Promise<void> {
  const { list, parts } = log;
  for (const segment of hollow) await repairSegment(log, segment);
  const bounds = parts.source.bounds(log.topic, log.queueId);
  const queueMax = bounds?.maxOffset ?? 0;
  if (list.maxOffset > queueMax) {
    if (queueMax === 0 && parts.source.logMinimum > 0 && !parts.source.mayBeOfDeleted(log.topic)) {
      // Retention removed all messages and the queue. This log is the only copy, so new messages must continue after
      // it.
      parts.source.continueAt(log.topic, log.queueId, list.maxOffset);
    } else truncate(log, queueMax, `the ConsumeQueue ends at ${queueMax}`);
  }
  await truncateForeignRecords(log);
  await truncateAtHoles(log);
  if (!clean) await checkTail(log);
  if (!clean) list.doubt();
  const max = list.maxOffset;
  // A position after the end was left by a deleted topic of the same name.
  if (parts.positions.get(log.name) >= max) parts.positions.set(log.name, -1);
  const min = bounds?.minOffset ?? 0;
  if (max > 0 && max < min) {
    parts.logger.error(
      `${log.topic} queue ${log.queueId}: the messages from ${max} to ${min - 1} are neither in the compaction log nor in the CommitLog`,
    );
  }
  log.taken = max;
  log.durable = clean ? max : 0;
  log.reads.maxOffset = max;
}

/** Truncates a log, and lowers its compacted position if needed. @throws GantryError IO, DISK_FULL. */
export function truncate(log: CompactionLog, keepBelow: number, reason: string): void {
  const { list, parts } = log;
  if (parts.positions.get(log.name) >= keepBelow) parts.positions.set(log.name, keepBelow - 1);
  log.reads.generation++;
  const count = truncateSegments(list, keepBelow);
  if (count === 0) return;
  parts.logger.warn(
    `${log.topic} queue ${log.queueId}: removed ${count} records from message ${keepBelow} on from the compaction log: ${reason}`,
  );
}

/**
 * Truncates the records at the end that differ from those in the CommitLog. It compares backwards from the newest record,
 * and stops at the first that is equal.
 */
async function truncateForeignRecords(log: CompactionLog): Promise<void> {
  const { list } = log;
  const unit = new CompactionUnit();
  let strange = -1;
  scan: for (let i = list.segments.length - 1; i >= 0; i--) {
    const segment = list.segments[i]!;
    for (let index = segment.units - 1; index >= 0; index--) {
      if (!readUnit(segment, index, unit)) continue;
      const original = await originalOf(log, unit.queueOffset);
      if (original === undefined || isSame(segment, unit, original)) break scan;
      strange = unit.queueOffset;
    }
  }
  if (strange >= 0) truncate(log, strange, `the CommitLog has other messages there`);
}

/**
 * After a crash, a file may be missing although later ones exist. Truncates the log if a message with a key is missing
 * between two files, is not yet compacted, and is still in the CommitLog.
 */
async function truncateAtHoles(log: CompactionLog): Promise<void> {
  const { list, parts, topic, queueId } = log;
  const queueMin = parts.source.bounds(topic, queueId)?.minOffset ?? Number.POSITIVE_INFINITY;
  const record = new RecordView();
  const key = new KeyLook();
  let next = Math.max(queueMin, parts.positions.get(log.name) + 1);
  for (const { firstOffset, lastOffset } of list.segments) {
    for (; next < firstOffset; next++) {
      const original = await originalOf(log, next);
      if (original === undefined || original.length + BLANK_BYTES > list.sizes.log) continue;
      readRecord(original, viewOf(original), 0, original.length, Verify.STRUCTURE, record);
      if (key.look(original, record))
        return truncate(log, next, 'that message is missing here, but still in the CommitLog');
    }
    next = Math.max(next, lastOffset + 1);
  }
}

/**
 * Returns whether a record equals the original in the CommitLog. Also true for damaged records, which are repaired
 * elsewhere.
 */
function isSame(segment: CompactionSegment, unit: CompactionUnit, original: Uint8Array): boolean {
  if (unit.size !== original.length) return false;
  const bytes = new Uint8Array(unit.size);
  const got = segment.log.handle().readSync(bytes, 0, unit.size, unit.position - segment.base);
  const record = new RecordView();
  if (got < unit.size || faultOf(bytes, viewOf(bytes), 0, unit, record) !== undefined) return true;
  return isCopy(bytes, 0, original);
}

/** Returns whether the record at `bytes[start...]` equals the original in all but its position. */
function isCopy(bytes: Uint8Array, start: number, original: Uint8Array): boolean {
  const placed = original.slice();
  placed.set(bytes.subarray(start + PHYSICAL_OFFSET_AT, start + PHYSICAL_OFFSET_AT + 8), PHYSICAL_OFFSET_AT);
  return Buffer.compare(placed, bytes.subarray(start, start + placed.length)) === 0;
}

/**
 * Checks the last records, which may not have been synced. Truncates the log at the first damaged one that can be
 * copied again.
 */
async function checkTail(log: CompactionLog): Promise<void> {
  const { list, parts, topic, queueId } = log;
  const end = list.endPosition;
  const unit = new CompactionUnit();
  const record = new RecordView();
  const queueMin = parts.source.bounds(topic, queueId)?.minOffset ?? Number.POSITIVE_INFINITY;
  for (const segment of [...list.segments]) {
    const first = unitsBelow(segment, 'position', end - DOUBT_BYTES);
    if (first === segment.units || !readUnit(segment, first, unit)) continue;
    const from = unit.position - segment.base;
    const bytes = new Uint8Array(segment.logEnd - from);
    const have = segment.log.handle().readSync(bytes, 0, bytes.length, from);
    const view = viewOf(bytes);
    for (let index = first; index < segment.units; index++) {
      if (!readUnit(segment, index, unit)) break;
      const start = unit.position - segment.base - from;
      let reason = start + unit.size > have ? 'the file ends before it' : faultOf(bytes, view, start, unit, record);
      if (reason === undefined) {
        // No checksum covers what follows the body, so compare it with the original.
        const original = await originalOf(log, unit.queueOffset);
        if (original === undefined || (original.length === unit.size && isCopy(bytes, start, original))) continue;
        reason = 'it differs from the record in the CommitLog';
      }
      if (unit.queueOffset >= queueMin) {
        parts.logger.warn(`${segment.log.path}: byte ${from + start}: ${reason}`);
        return truncate(log, unit.queueOffset, 'they are copied from the CommitLog again');
      }
      await repairRecord(log, segment, unit, reason);
    }
  }
}

/** Restores the damaged records of a segment from the CommitLog, as far as possible. */
async function repairSegment(log: CompactionLog, segment: CompactionSegment): Promise<void> {
  const unit = new CompactionUnit();
  const record = new RecordView();
  for (let index = 0; index < segment.units; index++) {
    if (!readUnit(segment, index, unit)) break;
    const at = unit.position - segment.base;
    const bytes = new Uint8Array(at >= 0 && at + unit.size <= segment.log.size ? unit.size : 0);
    const got = bytes.length === 0 ? 0 : segment.log.handle().readSync(bytes, 0, unit.size, at);
    const reason = got < unit.size ? 'the file ends before it' : faultOf(bytes, viewOf(bytes), 0, unit, record);
    if (reason !== undefined) await repairRecord(log, segment, unit, reason);
  }
}

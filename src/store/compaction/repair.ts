// Repairs damaged records of a compaction log: copies them from the CommitLog again, or else keeps the damaged bytes in
// a separate file.

import { GantryError, viewOf } from '../../common/index.ts';
import { makeDirectoryDurably, writeWhole } from '../../io/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { run } from '../log/segment/index.ts';
import { QueueUnits } from '../read/index.ts';
import { CompactionUnit, UNIT_BYTES } from './compaction-format.ts';
import type { CompactionLog } from './compaction-log.ts';
import { copyWithPosition, KeyLook } from './record-copy.ts';
import type { CompactionSegment } from './segment-list.ts';
import { readUnit, recordBytesAt, scanUnits, unitsBelow } from './truncate-log.ts';

/** A repaired record. */
export interface Repaired {
  readonly bytes: Uint8Array;
  readonly record: RecordView;
}

/**
 * Returns the record with this queue offset in the CommitLog, or undefined if it is no longer there.
 * @throws GantryError IO.
 */
export async function originalOf(log: CompactionLog, queueOffset: number): Promise<Uint8Array | undefined> {
  const { source } = log.parts;
  const bounds = source.bounds(log.topic, log.queueId);
  if (bounds === undefined || queueOffset < bounds.minOffset || queueOffset >= bounds.maxOffset) return undefined;
  const units = new QueueUnits();
  await run(source.fetchUnits(log.topic, log.queueId, queueOffset, 1, units));
  if (units.count === 0) return undefined;
  const bytes = await source.recordAt(units.positions[0]!);
  if (bytes === undefined) return undefined;
  const record = new RecordView();
  readRecord(bytes, viewOf(bytes), 0, bytes.length, Verify.STRUCTURE, record);
  const topic = Buffer.from(bytes.subarray(record.topicStart, record.topicEnd)).toString('utf8');
  const isIt = record.queueOffset === queueOffset && record.queueId === log.queueId && topic === log.topic;
  return isIt ? bytes : undefined;
}

/**
 * Overwrites a damaged record with its original. Returns undefined if the CommitLog no longer has the original. If the
 * original is gone and `aside` is set, the damaged bytes are saved in `gantry/compaction-damaged`. A compaction sets
 * `aside` because it is about to delete the file that holds them.
 * @throws GantryError IO, DISK_FULL.
 */
export async function repairRecord(
  log: CompactionLog,
  segment: CompactionSegment,
  unit: CompactionUnit,
  reason: string,
  aside = false,
): Promise<Repaired | undefined> {
  const { position, size, queueOffset } = unit;
  const { logger } = log.parts;
  const original = size > 0 && queueOffset >= 0 ? await originalOf(log, queueOffset) : undefined;
  const at = position - segment.base;
  if (original === undefined || original.length !== size || at < 0 || at + size > segment.log.size) {
    log.reportDamage(
      segment,
      position,
      `the record of message ${queueOffset} is corrupt (${reason}), and the CommitLog no longer has it`,
    );
    if (aside) setAside(log, segment, unit);
    return undefined;
  }
  const bytes = new Uint8Array(size);
  copyWithPosition(original, 0, size, bytes, 0, position);
  segment.log.handle().writeSync(bytes, 0, size, at);
  segment.dirty = true;
  log.noteRepaired(position);
  logger.warn(
    `${segment.log.path}: byte ${at}: the record of message ${queueOffset} was corrupt (${reason}); restored from the CommitLog`,
  );
  const record = new RecordView();
  const outcome = readRecord(bytes, viewOf(bytes), 0, size, Verify.BODY_CRC, record);
  return outcome === RecordOutcome.RECORD ? { bytes, record } : undefined;
}

/**
 * Repairs what a pull has found damaged at `position`: first the units of the segment, then the record. A segment that
 * a compaction or a truncation has removed meanwhile is left as it is.
 * @throws GantryError IO, DISK_FULL.
 */
export async function repairAt(log: CompactionLog, segment: CompactionSegment, position: number): Promise<void> {
  const unit = new CompactionUnit();
  if (!log.list.segments.includes(segment)) return;
  if (repairUnits(log, segment) > 0) log.noteRepaired(position);
  if (readUnit(segment, unitsBelow(segment, 'position', position), unit) && unit.position === position) {
    await repairRecord(log, segment, unit, 'found by a pull');
  }
}

/** Rewrites invalid units from their records, and returns how many. @throws GantryError IO, DISK_FULL. */
export function repairUnits(log: CompactionLog, segment: CompactionSegment): number {
  const { logger } = log.parts;
  const record = new RecordView();
  const key = new KeyLook();
  let repaired = 0;
  // Records follow each other without gaps. `before` is the position of the last valid unit's record, -1 if there is
  // none.
  for (let next = 0, at = 0, before = -1; ;) {
    scanUnits(segment.queue, next, (unit, index) => {
      if (unit.position !== segment.base + at || index >= segment.unitsWritten) return false;
      before = at;
      at += unit.size;
      next = index + 1;
      return true;
    });
    if (next >= segment.unitsWritten && (before < 0 || at === segment.logWritten)) break;
    // The unit at `next` doesn't point to where the previous record should end. Either that unit is damaged, or the
    // size in the previous unit is. The previous record's own size decides which.
    const prior = before < 0 ? undefined : recordBytesAt(segment, before, segment.logWritten, record);
    const isPrior = prior !== undefined && prior.length !== at - before;
    if (isPrior) at = before;
    const index = isPrior ? next - 1 : next;
    const bytes = isPrior ? prior : recordBytesAt(segment, at, segment.logWritten, record);
    if (bytes === undefined || index >= segment.unitsWritten) break;
    segment.queue.handle().writeSync(key.unitOf(bytes, record), 0, UNIT_BYTES, index * UNIT_BYTES);
    segment.dirty = true;
    repaired++;
    at += bytes.length;
    next = index + 1;
    before = -1;
    logger.warn(`${segment.queue.path}: byte ${index * UNIT_BYTES}: the unit was invalid; restored from its record`);
  }
  return repaired;
}

/** Saves the bytes of a damaged record. */
function setAside(
  log: CompactionLog,
  segment: CompactionSegment,
  { position, size, queueOffset }: CompactionUnit,
): void {
  const { parts, list, topic, queueId } = log;
  const at = position - segment.base;
  const length = Math.min(size, segment.log.size - at);
  if (at < 0 || length <= 0) return;
  const folder = `${parts.root}/gantry/compaction-damaged`;
  const path = `${folder}/${topic}-${queueId}-${queueOffset}`;
  try {
    const bytes = new Uint8Array(length);
    segment.log.handle().readSync(bytes, 0, length, at);
    makeDirectoryDurably(list.fs, folder);
    writeWhole(list.fs, path, bytes, true);
    parts.logger.warn(`the corrupt bytes of message ${queueOffset} of ${topic} queue ${queueId} were saved in ${path}`);
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    parts.logger.error(`${path} cannot be written (${error.message})`);
  }
}

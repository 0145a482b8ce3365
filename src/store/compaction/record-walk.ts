// Reads all records of a segment in the background, in order.

import { type Clock, nextTurn, promised, viewOf } from '../../common/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import type { ReadScheduler, SegmentFile } from '../log/segment/index.ts';
import { CompactionUnit, UNIT_BYTES } from './compaction-format.ts';
import type { CompactionSegment } from './segment-list.ts';

/** The number of bytes of records processed before the event loop continues. */
const CHUNK_BYTES = 64 * 1024;
const CHUNK_UNITS = 512;

/** Receives the records. The record of a unit is at `bytes[start, start + unit.size)`. */
export interface WalkVisitor {
  record(bytes: Uint8Array, start: number, record: RecordView, unit: CompactionUnit): void;
  /** Called for a unit whose record is damaged, and awaited before the walk continues. */
  damaged(unit: CompactionUnit, reason: string): Promise<void> | void;
  /** Called after each chunk; the walk ends if it returns false. */
  goesOn(): boolean;
}

/** Visits all written units of the segment. @throws GantryError IO. */
export async function walkRecords(
  { clock, reads }: { clock: Clock; reads: ReadScheduler },
  segment: CompactionSegment,
  visitor: WalkVisitor,
): Promise<void> {
  const read = (file: SegmentFile, target: Uint8Array, length: number, position: number): Promise<number> =>
    promised((done) => reads.read(file, target, length, position, done));
  const units = new Uint8Array(CHUNK_UNITS * UNIT_BYTES);
  const unitView = viewOf(units);
  const unit = new CompactionUnit();
  const record = new RecordView();
  let bytes = new Uint8Array(CHUNK_BYTES);
  const end = segment.unitsWritten;
  const logEnd = segment.logWritten;
  for (let index = 0; index < end;) {
    const wanted = Math.min(CHUNK_UNITS, end - index);
    const got = Math.floor((await read(segment.queue, units, wanted * UNIT_BYTES, index * UNIT_BYTES)) / UNIT_BYTES);
    if (got === 0) return;
    for (let i = 0; i < got;) {
      if (!unit.read(unitView, i * UNIT_BYTES)) {
        await visitor.damaged(unit, `unit ${index + i} is invalid`);
        i++;
        continue;
      }
      // Take as many of the following units as fit into a chunk: their records are adjacent.
      const from = unit.position - segment.base;
      const firstSize = unit.size;
      if (from < 0 || from + firstSize > logEnd) {
        await visitor.damaged(unit, `unit ${index + i} names ${firstSize} bytes outside the log file`);
        i++;
        continue;
      }
      if (firstSize > bytes.length) bytes = new Uint8Array(firstSize);
      const have = await read(segment.log, bytes, Math.min(bytes.length, logEnd - from), from);
      const view = viewOf(bytes);
      for (; i < got; i++) {
        if (!unit.read(unitView, i * UNIT_BYTES)) break;
        const start = unit.position - segment.base - from;
        if (start < 0 || start + unit.size > have) break;
        const reason = faultOf(bytes, view, start, unit, record);
        if (reason === undefined) visitor.record(bytes, start, record, unit);
        else await visitor.damaged(unit, reason);
      }
      if (i < got && unit.position - segment.base === from && unit.size > have) {
        await visitor.damaged(unit, 'the log file ends within the record');
        i++;
      }
      if (!visitor.goesOn()) return;
      await nextTurn(clock);
    }
    index += got;
  }
}

/** Returns why the record of a unit is damaged, or undefined if it is valid. */
export function faultOf(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  unit: CompactionUnit,
  record: RecordView,
): string | undefined {
  const outcome = readRecord(bytes, view, start, start + unit.size, Verify.BODY_CRC, record);
  if (outcome === RecordOutcome.BAD) return record.reason;
  const isIt =
    outcome === RecordOutcome.RECORD &&
    record.totalSize === unit.size &&
    record.physicalOffset === unit.position &&
    record.queueOffset === unit.queueOffset;
  return isIt ? undefined : 'the record is not the one that its unit names';
}

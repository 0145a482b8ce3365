// Finds the queues of a RocksDB database at the start, and where each begins and ends.

import { GantryError, viewOf } from '../../../common/index.ts';
import type { Database } from '../../../io/rocksdb/index.ts';
import type { ConsumeQueue } from '../consume-queue/consume-queue.ts';
import type { QueueStore } from '../consume-queue/queue-store.ts';
import { canBeFolder } from '../consume-queue/queue-table.ts';
import { FILLER_SIZE, isUnit, unitOffset, unitSize } from '../consume-queue/unit.ts';
import {
  BOUND_FAMILY,
  type BoundRow,
  parseBoundRow,
  queueOffsetOfKey,
  ROW_UNIT_BYTES,
  UNIT_FAMILY,
  unitKey,
  unitRange,
} from './queue-rows.ts';

/**
 * Loads the queues, and returns those whose `min` row is wrong. `isOurs` says that Gantry wrote the database last. If
 * not, the first unit of each queue is searched for, because a Java broker writes `min` rows late or never, and doesn't
 * update them when it drops expired units.
 */
export function loadRows(database: Database, store: QueueStore, logMinimum: number, isOurs: boolean): ConsumeQueue[] {
  const rows = new Map<ConsumeQueue | undefined, { max: BoundRow; min?: BoundRow }>();
  // The `max` rows of a topic come before its `min` rows.
  database.scanSync(database.family(BOUND_FAMILY), {}, (key, value) => {
    const row = parseBoundRow(key, value);
    if (row === undefined || row.queueOffset < 0 || row.queueId < 0 || !canBeFolder(row.topic)) return true;
    if (row.bound === 'max') rows.set(store.findOrCreate(row.topic, row.queueId), { max: row });
    else Object.assign(rows.get(store.find(row.topic, row.queueId)) ?? {}, { min: row });
    return true;
  });
  const corrected: ConsumeQueue[] = [];
  for (const queue of store.all()) {
    const { max, min } = rows.get(queue)!;
    const first =
      isOurs && min !== undefined && min.queueOffset <= max.queueOffset
        ? min
        : findFirst(database, max, min, logMinimum);
    const physicalEnd = physicalEndOf(database, max);
    if (physicalEnd < 0 && max.physicalOffset >= Math.max(1, logMinimum)) {
      const what = `${max.topic} queue ${max.queueId} lacks its last unit, ${max.queueOffset}`;
      throw new GantryError('STORE_DAMAGED', `${database.path}: ${what}`);
    }
    queue.resetTo(max.queueOffset + 1, physicalEnd);
    queue.firstRow = first.queueOffset;
    queue.minOffset = first.queueOffset;
    queue.minPhysicalOffset = first.physicalOffset > 0 ? first.physicalOffset : -1;
    if (first.queueOffset !== min?.queueOffset) corrected.push(queue);
  }
  return corrected;
}

/**
 * Returns the first unit whose record is in the log. In the binary search, a missing row is treated like the next row
 * that exists.
 */
function findFirst(database: Database, max: BoundRow, min: BoundRow | undefined, logMinimum: number): Place {
  let first = { queueOffset: max.queueOffset + 1, physicalOffset: -1 };
  let low = min?.queueOffset ?? 0;
  let high = first.queueOffset;
  for (let middle = low; low < high; middle = Math.floor((low + high) / 2)) {
    const unit = seekUnit(database, max, middle, false);
    if (unit !== undefined && unit.physicalOffset < logMinimum) low = unit.queueOffset + 1;
    else [high, first] = [middle, unit ?? first];
  }
  return first;
}

function physicalEndOf(database: Database, max: BoundRow): number {
  const value = database.getSync(database.family(UNIT_FAMILY), unitKey(max.topic, max.queueId, max.queueOffset));
  if (value?.length !== ROW_UNIT_BYTES) return -1;
  return (unitOf(max.queueOffset, value) ?? seekUnit(database, max, 0, true))?.physicalEnd ?? -1;
}

interface Place {
  queueOffset: number;
  physicalOffset: number;
}

interface Unit extends Place {
  physicalEnd: number;
}

/** Returns the first unit from `from` on that is not a filler; with `reverse`, the last one. */
function seekUnit(database: Database, max: BoundRow, from: number, reverse: boolean): Unit | undefined {
  let unit: Unit | undefined;
  const range = { ...unitRange(max.topic, max.queueId, from, max.queueOffset + 1), reverse };
  database.scanSync(database.family(UNIT_FAMILY), range, (key, value) => {
    unit = unitOf(queueOffsetOfKey(key), value);
    return unit === undefined;
  });
  return unit;
}

function unitOf(queueOffset: number, value: Buffer): Unit | undefined {
  const view = viewOf(value);
  if (value.length !== ROW_UNIT_BYTES || !isUnit(view, 0) || unitSize(view, 0) === FILLER_SIZE) return undefined;
  return { queueOffset, physicalOffset: unitOffset(view, 0), physicalEnd: unitOffset(view, 0) + unitSize(view, 0) };
}

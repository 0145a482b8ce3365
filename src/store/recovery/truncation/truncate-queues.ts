// Removes units from the end of queues of any kind. That is needed when the log is truncated, and before a start
// dispatches their records again.
//
// Stale entries may lie behind a queue's end. Normally the broker looks for them in one page past the queue's last
// entry. After a power failure, pages may have reached the disk out of order, so the broker searches across a gap of 64
// KB. In a truncated queue it searches across 4 MiB, if the store has at most 1,000 queues. The changed queues are
// synced together. Removed files, batch queues, extended entries and queues with double writes are synced separately.

import type { Logger } from '../../../common/index.ts';
import type { RecordView } from '../../../message/index.ts';
import {
  type AnyQueue,
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  FILLER_SIZE,
  isUnit,
  type QueueStore,
  type QueueStores,
  unitOffset,
  unitSize,
} from '../../derived/consume-queue/index.ts';

/**
 * Drops the units of a plain queue whose records don't end at or below `logEnd`. It also drops units of records at or
 * after `dispatchFrom`. The caller passes `dispatchFrom` only if the scan dispatched none of these records to the
 * queue. If the queue still has units for them, a power failure has damaged the record properties that named the queue.
 */
export function truncateToLog(
  { queues: store }: QueueStores,
  queue: ConsumeQueue,
  logEnd: number,
  logger: Logger,
  dispatchFrom: number = Number.POSITIVE_INFINITY,
): void {
  const before = queue.maxOffset;
  const isKept = queue.maxPhysicalEnd <= Math.min(logEnd, dispatchFrom);
  const end = isKept ? before : provenEnd(store, queue, before, logEnd, dispatchFrom);
  if (end === before) {
    // The saved bounds and a damaged file may disagree about the last record. Readers see the file, so use its value.
    if (!isKept) queue.maxPhysicalEnd = lastPhysicalEnd(store, queue, end);
    if (store.hasOldUnits(queue)) store.truncate(queue, before, queue.maxPhysicalEnd, true);
    return;
  }
  store.truncate(queue, end, lastPhysicalEnd(store, queue, end));
  logger.warn(
    `${queue.topic} queue ${queue.queueId}: ${before - end} units point beyond the log's end ${logEnd}, or to records that do not name it any ` +
      `more; the queue ends at ${end} now`,
  );
}

/**
 * Prepares a queue for the first of its records that the scan dispatches again: drops the unit of this record and all
 * later ones. From a plain queue it also drops units of any record at or after `dispatchFrom`.
 */
export function rebuildFrom(
  { queues: store, batch }: QueueStores,
  queue: AnyQueue,
  queueOffset: number,
  physicalOffset: number,
  dispatchFrom: number = physicalOffset,
): void {
  if (queue.isBatch) return batch.rebuildFrom(queue, physicalOffset);
  // The units from `queueOffset` on are not trusted, since a torn unit can look valid. New units overwrite them, and
  // `truncateToLog` removes the rest. If an earlier unit points to a later record, the topic was deleted and created again.
  // The queue is emptied then, and the scan builds it again.
  let end = Math.min(queueOffset, queue.maxOffset);
  let before = end < queue.maxOffset ? lastPhysicalEnd(store, queue, end) : queue.maxPhysicalEnd;
  if (before > physicalOffset || queueOffset < queue.firstKept) return store.clear(queue);
  if (before > dispatchFrom) {
    end = provenEnd(store, queue, end, Number.POSITIVE_INFINITY, dispatchFrom);
    before = lastPhysicalEnd(store, queue, end);
  }
  if (end < queue.maxOffset) store.dropTail(queue, end, before);
}

/** Drops the unit of a record with a torn topic, and all later units. Adds their queue to `rebuilt`. */
export function dropUnitOf(
  queueStores: QueueStores,
  { queueId, queueOffset, physicalOffset }: RecordView,
  rebuilt: Set<AnyQueue>,
): void {
  for (const queue of queueStores.all()) {
    if (queue.queueId !== queueId) continue;
    if (!queue.isBatch && readUnit(queueStores.queues, queue, queueOffset)?.start !== physicalOffset) continue;
    rebuilt.add(queue);
    rebuildFrom(queueStores, queue, queueOffset, physicalOffset);
  }
}

/**
 * Returns where a queue ends, at most at `limit`. The end is just after its last unit whose record begins before
 * `dispatchFrom` and ends at or below `logEnd`.
 */
function provenEnd(
  store: QueueStore,
  queue: ConsumeQueue,
  limit: number,
  logEnd: number,
  dispatchFrom: number,
): number {
  let end = limit;
  for (let at = limit - 1; at >= queue.firstKept; at--) {
    const unit = readUnit(store, queue, at);
    if (unit === undefined) break;
    if (unit.namesRecord && unit.start < dispatchFrom && unit.start + unit.size <= logEnd) return at + 1;
    // If only fillers are left, they stay. Their messages are gone, and their queue offsets must not be reused.
    if (unit.size !== FILLER_SIZE) end = at;
  }
  return end;
}

/** Returns the end of the record of the last unit before `end` that is no filler, or -1 if there is none. */
export function lastPhysicalEnd(store: QueueStore, queue: ConsumeQueue, end: number): number {
  for (let at = end - 1; at >= queue.firstKept; at--) {
    const unit = readUnit(store, queue, at);
    if (unit === undefined) break;
    if (unit.namesRecord) return unit.start + unit.size;
  }
  return -1;
}

const UNIT = new Uint8Array(CQ_UNIT_BYTES);
const VIEW = new DataView(UNIT.buffer);

/** Reads one unit, if the queue has it. `namesRecord` is false for a filler and for bytes that are no unit. */
export function readUnit(
  store: QueueStore,
  queue: ConsumeQueue,
  at: number,
): { start: number; size: number; namesRecord: boolean } | undefined {
  if (store.readUnitsSync(queue, at, 1, UNIT) === 0) return undefined;
  const size = unitSize(VIEW, 0);
  return { start: unitOffset(VIEW, 0), size, namesRecord: isUnit(VIEW, 0) && size !== FILLER_SIZE };
}

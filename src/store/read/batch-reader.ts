// Reads batch queues by queue offset and by time. RocketMQ does this in DefaultMessageStore#getMessage with a
// BatchConsumeQueue.
//
// A pull gets whole records. If its offset is inside a record, the client skips the record's messages before that
// offset.

import { BATCH_UNIT_BYTES, type BatchQueue, BatchUnit, isBeforeByVote } from '../derived/consume-queue/index.ts';
import { type RangeRead, ReadWindow, type Steps } from '../log/segment/index.ts';
import { GetMessageStatus, type GetRequest, type GetResult } from './get.ts';
import type { QueueScanOptions } from './queue-scan.ts';
import { canBeRecord, isRecordAt, judge } from './record-peek.ts';
import { addRecord } from './result-records.ts';
import { ScanLimit } from './scan-limit.ts';
import { firstReaching } from './search.ts';
import { answer, isFull, MAX_SLACK } from './select-rules.ts';

/** If the binary search finds a unit that may be damaged, the scan begins this many units earlier. */
const DOUBTED_UNITS = 3;

/** An object makes one read of one queue. */
export class BatchReader {
  readonly #options: QueueScanOptions;
  readonly #queue: BatchQueue;
  readonly #unit = new BatchUnit();
  readonly #window = new ReadWindow();

  constructor(options: QueueScanOptions, queue: BatchQueue) {
    this.#options = options;
    this.#queue = queue;
  }

  /** The result is valid until the next call. */
  *#unitAt(index: number): Steps<BatchUnit> {
    yield* this.#options.queueStores.batch.read(this.#queue, index, this.#unit, this.#window);
    return this.#unit;
  }

  /** See `Cursor.select`. The offset must be within [minimum, maximum). */
  *scan({ offset, maxMessages, maxBytes, filter }: GetRequest, result: GetResult): Steps {
    const { config, queueStores, log, notes } = this.#options;
    const queue = this.#queue;
    const limit = new ScanLimit(this.#options);
    const read = (ranges: RangeRead): Steps => this.#options.log.reads.candidates(ranges, limit);
    const first = yield* this.#find(offset);
    const perFile = queueStores.batch.unitsPerFile;
    const { maxOffset } = queue;
    // A pull reads only one queue file, so this is lowered to the end of the file with the first unit that it uses.
    let end = queue.endUnit;
    const maxScannedBytes = Math.max(config.maxFilterMessageSize, maxMessages * BATCH_UNIT_BYTES);
    const { committed: logEnd, minimum: logMinimum } = log;
    const inMemoryBytes = this.#options.inMemoryBytes();
    const largest = config.maxMessageSize + MAX_SLACK;
    let status: GetMessageStatus = GetMessageStatus.NO_MATCHED_MESSAGE;
    let next = offset;
    let lastTaken = -1;
    let lastBase = -1;
    let skipBelow = 0;
    let newest = 0;
    let index = first;
    for (; index < end && result.count < result.positions.length; index++) {
      const begun = next > offset;
      const unit = yield* this.#unitAt(index);
      const { physicalOffset, size, base, count } = unit;
      // The caller has this record's messages already.
      if (unit.isIntact && base + count <= offset) continue;
      // A unit that does not begin where the last one ended follows a gap, or is damaged. The queue offset in its
      // record shows which is the case.
      const isInOrder = base === next || (!begun && base < offset);
      let isDamaged = !unit.isIntact;
      if (!isDamaged && physicalOffset >= logMinimum && (!isInOrder || size > largest)) {
        isDamaged = !(yield* isRecordAt(log, physicalOffset, size, isInOrder ? undefined : base));
      }
      if (isDamaged && !(unit.isIntact && isInOrder)) {
        notes.unit(queue, next, physicalOffset);
        status = result.count === 0 ? GetMessageStatus.MESSAGE_WAS_REMOVING : status;
        continue;
      }
      if (begun && (base - offset) * BATCH_UNIT_BYTES >= maxScannedBytes) break;
      const inMemory = logEnd - physicalOffset <= inMemoryBytes;
      if (isFull(config, result, size, count, maxMessages, maxBytes, inMemory)) break;
      let passes = filter.all || filter.codes.has(unit.tag);
      if (passes && !isDamaged && filter.record !== undefined && canBeRecord(log, physicalOffset, size)) {
        if (begun && limit.isReached) break;
        passes = (yield* judge(filter.record, [physicalOffset], [size], read)).rejected.length === 0;
      }
      if (!begun) end = Math.min(end, (Math.floor(index / perFile) + 1) * perFile);
      next = base + count;
      lastTaken = index;
      lastBase = base;
      newest = physicalOffset;
      if (physicalOffset < skipBelow) continue;
      if (!passes) continue;
      const isGone = physicalOffset < logMinimum;
      if (isDamaged || isGone || physicalOffset + size > logEnd) {
        if (result.count === 0) status = GetMessageStatus.MESSAGE_WAS_REMOVING;
        if (isGone) skipBelow = Math.floor(physicalOffset / log.fileSize + 1) * log.fileSize;
        else notes.unit(queue, base, physicalOffset);
        continue;
      }
      addRecord(result, physicalOffset, size, base);
      result.batched += count - 1;
      status = GetMessageStatus.FOUND;
      skipBelow = 0;
    }
    if (next > offset) next = yield* this.#endOfUnit(lastTaken, lastBase, next);
    // Nothing from the offset on can be read.
    else if (index >= end) next = maxOffset;
    result.suggestPullingFromSlave = logEnd - newest > inMemoryBytes;
    answer(result, status, next);
  }

  /**
   * Returns the queue offset at which the next pull continues. That is normally `end`, where unit `index` says that it
   * ends. But its count may be damaged: if the next unit begins earlier, and that unit's record agrees, the next unit's
   * base is returned.
   */
  *#endOfUnit(index: number, start: number, end: number): Steps<number> {
    if (index + 1 >= this.#queue.endUnit) return Math.min(end, this.#queue.maxOffset);
    const { isIntact, base, physicalOffset, size } = yield* this.#unitAt(index + 1);
    // A base at or below `start` is ignored. A stale copy of an earlier unit agrees with its record too, but would send
    // the consumer back.
    if (!isIntact || base <= start || base >= end) return end;
    return (yield* isRecordAt(this.#options.log, physicalOffset, size, base)) ? base : end;
  }

  /**
   * Returns the unit index at which a scan for `offset` starts. It starts a little earlier if the unit found lacks the
   * offset or doesn't adjoin the next one (a gap or a flipped bit).
   */
  *#find(offset: number): Steps<number> {
    const { firstUnit, endUnit, minOffset: before, maxOffset: after } = this.#queue;
    const baseAt = (index: number): Steps<number> => this.#baseAt(index);
    const index = (yield* firstReaching(baseAt, firstUnit + 1, endUnit, offset + 1, { before, after })) - 1;
    const { isIntact, base, count } = yield* this.#unitAt(index);
    const hasOffset = isIntact && base <= offset && offset < base + count;
    if (hasOffset && (index + 1 === endUnit || (yield* baseAt(index + 1)) === base + count)) return index;
    return Math.max(firstUnit, (yield* this.#vote((unit) => unit.base <= offset)) - DOUBTED_UNITS);
  }

  *#baseAt(index: number): Steps<number> {
    return Math.max(0, (yield* this.#unitAt(index)).base);
  }

  /** Works like `vote` of batch-queue.ts, over all units of the queue. */
  *#vote(isBefore: (unit: BatchUnit) => boolean): Steps<number> {
    const { firstUnit, endUnit } = this.#queue;
    let low = firstUnit;
    let high = endUnit;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      const votes: Array<boolean | undefined> = [];
      for (const index of [middle, middle - 1, middle + 1]) {
        const unit = index < firstUnit || index >= endUnit ? undefined : yield* this.#unitAt(index);
        votes.push(unit?.isIntact ? isBefore(unit) : undefined);
      }
      if (isBeforeByVote(...votes)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns a field of the unit with the message at a queue offset, or -1 if that unit is damaged. */
  *fieldAt(offset: number, field: 'base' | 'physicalOffset' | 'storeTimestamp'): Steps<number> {
    if (offset >= this.#queue.maxOffset) return -1;
    const first = yield* this.#find(offset);
    const end = Math.min(this.#queue.endUnit, first + 2 * DOUBTED_UNITS);
    for (let index = first; index < end; index++) {
      const unit = yield* this.#unitAt(index);
      if (unit.isIntact && unit.base <= offset && offset < unit.base + unit.count) return unit[field];
    }
    return -1;
  }

  /**
   * For LOWER, returns the queue offset of the first unit stored at `timestamp` or later, or the maximum. For UPPER,
   * returns that of the last one stored by then, or the minimum. RocketMQ, by contrast, falls back to one less than
   * the maximum for LOWER, and returns -1 for UPPER unless a unit has exactly this time.
   */
  *offsetByTime(timestamp: number, boundary: 'LOWER' | 'UPPER'): Steps<number> {
    const { minOffset, maxOffset, firstUnit, endUnit } = this.#queue;
    const isLower = boundary === 'LOWER';
    const at = yield* this.#vote(({ storeTimestamp }) =>
      isLower ? storeTimestamp < timestamp : storeTimestamp <= timestamp,
    );
    const index = isLower ? at : at - 1;
    if (index < firstUnit || index >= endUnit) return isLower ? maxOffset : minOffset;
    return Math.min(maxOffset, Math.max(minOffset, yield* this.#baseAt(index)));
  }
}

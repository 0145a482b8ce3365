// Reads batch queues by queue offset and by time. RocketMQ does this in DefaultMessageStore#getMessage with a
// BatchConsumeQueue.
//
// A pull gets whole records. If its offset is inside a record, the client skips the record's messages before that
// offset.

import type { CommitLog } from '../commit-log/commit-log.ts';
import { BATCH_UNIT_BYTES, type BatchQueue, type BatchQueueStore, BatchUnit, vote } from '../consume-queue/index.ts';
import type { Ready } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import type { DamageNotes } from './damage-notes.ts';
import { GetMessageStatus, type GetRequest, type GetResult } from './get.ts';
import type { QueueScanOptions } from './queue-scan.ts';
import { Look, type RecordLook } from './record-look.ts';
import { answer, isFull, MAX_SLACK, NOBODY_WAITS, settled } from './select-rules.ts';

/** If the binary search finds a unit that may be damaged, the scan begins this many units earlier. */
const DOUBTED_UNITS = 3;

type BatchRecord = Pick<BatchUnit, 'base' | 'physicalOffset' | 'storeTimestamp'>;

export class BatchReader {
  readonly #log: CommitLog;
  readonly #queues: BatchQueueStore;
  readonly #config: MessageStoreConfig;
  readonly #inMemoryBytes: () => number;
  readonly #unit = new BatchUnit();
  readonly #recordLook: RecordLook;
  readonly #notes: DamageNotes;

  constructor({ log, kinds, config, inMemoryBytes, recordLook, notes }: QueueScanOptions) {
    this.#notes = notes;
    this.#recordLook = recordLook;
    this.#log = log;
    this.#queues = kinds.batch;
    this.#config = config;
    this.#inMemoryBytes = inMemoryBytes;
  }

  /** See `MessageStore.select`. The offset must be within [minimum, maximum). */
  scan(queue: BatchQueue, request: GetRequest, result: GetResult, ready: Ready): boolean {
    const { offset, maxMessages, maxBytes, filter } = request;
    const first = this.#find(queue, offset, ready);
    if (first < 0) return false;
    const unit = this.#unit;
    const perFile = this.#queues.unitsPerFile;
    // A pull reads only one queue file, so this is lowered to the end of the file with the first unit that it uses.
    let end = queue.endUnit;
    const maxScannedBytes = Math.max(this.#config.maxFilterMessageSize, maxMessages * BATCH_UNIT_BYTES);
    const { committed: logEnd, minimum: logMinimum } = this.#log;
    const inMemoryBytes = this.#inMemoryBytes();
    const largest = this.#config.maxMessageSize + MAX_SLACK;
    let status: GetMessageStatus = GetMessageStatus.NO_MATCHED_MESSAGE;
    let next = offset;
    let lastTaken = -1;
    let lastBase = -1;
    let skipBelow = 0;
    let newest = 0;
    let index = first;
    for (; index < end && result.count < result.positions.length; index++) {
      const begun = next > offset;
      const mayWait = begun ? NOBODY_WAITS : ready;
      if (!this.#queues.read(queue, index, unit, mayWait)) {
        if (!begun) return false;
        break;
      }
      const { physicalOffset, size, base, count } = unit;
      // The caller has this record's messages already.
      if (unit.isSound && base + count <= offset) continue;
      // A unit that does not begin where the last one ended follows a gap, or is damaged. The queue offset in its
      // record shows which is the case.
      const isInOrder = base === next || (!begun && base < offset);
      let isDamaged = !unit.isSound;
      if (!isDamaged && physicalOffset >= logMinimum && (!isInOrder || size > largest)) {
        const look = isInOrder
          ? this.#recordLook.sizeAt(physicalOffset, size, mayWait)
          : this.#recordLook.queueOffsetAt(physicalOffset, size, base, mayWait);
        if (look === Look.WAIT) {
          if (!begun) return false;
          break;
        }
        isDamaged = look === Look.FAILS;
      }
      if (isDamaged && !(unit.isSound && isInOrder)) {
        this.#notes.unit(queue, next, physicalOffset);
        status = result.count === 0 ? GetMessageStatus.MESSAGE_WAS_REMOVING : status;
        continue;
      }
      if (begun && (base - offset) * BATCH_UNIT_BYTES >= maxScannedBytes) break;
      const inMemory = logEnd - physicalOffset <= inMemoryBytes;
      if (isFull(this.#config, result, size, count, maxMessages, maxBytes, inMemory)) break;
      let passes = filter.all || filter.codes.has(unit.tag);
      if (passes && !isDamaged && filter.record !== undefined && physicalOffset >= skipBelow) {
        const look = this.#recordLook.at(filter.record, physicalOffset, size, mayWait);
        if (look === Look.WAIT) {
          if (!begun) return false;
          break;
        }
        passes = look === Look.PASSES;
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
        if (isGone) skipBelow = Math.floor(physicalOffset / this.#log.fileSize + 1) * this.#log.fileSize;
        else this.#notes.unit(queue, base, physicalOffset);
        continue;
      }
      result.positions[result.count] = physicalOffset;
      result.queueOffsets[result.count] = base;
      result.sizes[result.count] = size;
      result.count++;
      result.batched += count - 1;
      result.totalBytes += size;
      status = GetMessageStatus.FOUND;
      skipBelow = 0;
    }
    if (next > offset) {
      next = this.#endOfUnit(queue, lastTaken, lastBase, next, ready);
      if (next < 0) return false;
    }
    // Nothing from the offset on can be read.
    else if (index >= end) next = queue.maxOffset;
    result.suggestPullingFromSlave = logEnd - newest > this.#inMemoryBytes();
    return answer(result, status, next);
  }

  /**
   * Returns the queue offset at which the next pull continues. That is normally `end`, where unit `index` says that it
   * ends. But its count may be damaged: if the next unit begins earlier, and that unit's record agrees, the next unit's
   * base is returned. Returns -1 if a disk read is needed first.
   */
  #endOfUnit(queue: BatchQueue, index: number, start: number, end: number, ready: Ready): number {
    const unit = this.#unit;
    if (index + 1 >= queue.endUnit || !this.#queues.read(queue, index + 1, unit, NOBODY_WAITS)) {
      return Math.min(end, queue.maxOffset);
    }
    const { isSound, base, physicalOffset, size } = unit;
    // A base at or below `start` is ignored. A stale copy of an earlier unit agrees with its record too, but would send
    // the consumer back.
    if (!isSound || base <= start || base >= end) return end;
    const look = this.#recordLook.queueOffsetAt(physicalOffset, size, base, ready);
    if (look === Look.WAIT) return -1;
    return look === Look.PASSES ? base : end;
  }

  /**
   * Returns the unit index at which a scan for `offset` starts, or -1 if a disk read is needed first. It starts a
   * little earlier if the unit found lacks the offset or doesn't adjoin the next one (a gap or a flipped bit).
   */
  #find(queue: BatchQueue, offset: number, ready: Ready): number {
    const unit = this.#unit;
    const { firstUnit, endUnit } = queue;
    let low = firstUnit;
    let high = endUnit - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (!this.#queues.read(queue, middle, unit, ready)) return -1;
      if (unit.base <= offset) low = middle;
      else high = middle - 1;
    }
    if (!this.#queues.read(queue, low, unit, ready)) return -1;
    const end = unit.base + unit.count;
    if (unit.isSound && unit.base <= offset && offset < end) {
      if (low + 1 === endUnit) return low;
      if (!this.#queues.read(queue, low + 1, unit, ready)) return -1;
      if (unit.base === end) return low;
    }
    const found = this.#vote(queue, ({ base }) => base <= offset, ready);
    return found < 0 ? -1 : Math.max(firstUnit, found - DOUBTED_UNITS);
  }

  /** Works like `vote`, over the units of a queue. Returns -1 if one must be read first. */
  #vote(queue: BatchQueue, isBefore: (unit: BatchUnit) => boolean, ready: Ready): number {
    const unit = this.#unit;
    let waits = false;
    const found = vote(queue.firstUnit, queue.endUnit, (index) => {
      waits ||= !this.#queues.read(queue, index, unit, ready);
      return waits || !unit.isSound ? undefined : isBefore(unit);
    });
    return waits ? -1 : found;
  }

  /**
   * Returns the record with the message at a queue offset within [minimum, maximum), or undefined if its unit is
   * damaged.
   */
  async recordOf(queue: BatchQueue, offset: number): Promise<BatchRecord | undefined> {
    const unit = this.#unit;
    let record: BatchRecord | undefined;
    const look = (ready: Ready): boolean => {
      const first = this.#find(queue, offset, ready);
      if (first < 0) return false;
      const end = Math.min(queue.endUnit, first + 2 * DOUBTED_UNITS);
      for (let index = first; index < end; index++) {
        if (!this.#queues.read(queue, index, unit, ready)) return false;
        if (!unit.isSound || unit.base > offset || offset >= unit.base + unit.count) continue;
        record = { base: unit.base, physicalOffset: unit.physicalOffset, storeTimestamp: unit.storeTimestamp };
        break;
      }
      return true;
    };
    while (!(await settled(look)));
    return record;
  }

  /**
   * For LOWER, returns the queue offset of the first unit stored at `timestamp` or later, or the maximum. For UPPER,
   * returns that of the last one stored by then, or the minimum. RocketMQ, by contrast, falls back to one less than
   * the maximum for LOWER, and returns -1 for UPPER unless a unit has exactly this time.
   */
  async offsetByTime(queue: BatchQueue, timestamp: number, boundary: 'LOWER' | 'UPPER'): Promise<number> {
    const { minOffset, maxOffset } = queue;
    const unit = this.#unit;
    let found = boundary === 'LOWER' ? maxOffset : minOffset;
    const look = (ready: Ready): boolean => {
      const at = this.#vote(
        queue,
        ({ storeTimestamp }) => (boundary === 'LOWER' ? storeTimestamp < timestamp : storeTimestamp <= timestamp),
        ready,
      );
      if (at < 0) return false;
      const index = boundary === 'LOWER' ? at : at - 1;
      if (index < queue.firstUnit || index >= queue.endUnit) return true;
      if (!this.#queues.read(queue, index, unit, ready)) return false;
      found = unit.base;
      return true;
    };
    while (!(await settled(look)));
    return Math.min(maxOffset, Math.max(minOffset, found));
  }
}

// Chooses the records of one pull from a plain queue: walks its units, and notes where the matching records are.

import { assert, type FailStop, viewOf } from '../../common/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import {
  type ConsumeQueue,
  type ConsumeQueueExt,
  CQ_UNIT_BYTES,
  ExtRead,
  extPosition,
  FILLER_SIZE,
  isExtAddress,
  type QueueStore,
  unitOffset,
  unitSize,
  unitTag,
} from '../consume-queue/index.ts';
import type { LogParts } from '../dispatch/log-parts.ts';
import type { Ready } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import type { DamageNotes } from './damage-notes.ts';
import { GetMessageStatus, type GetRequest, type GetResult, type TagFilter } from './get.ts';
import { Look, type RecordLook } from './record-look.ts';
import { answer, isFull, MAX_SLACK, NOBODY_WAITS } from './select-rules.ts';

/** The number of units read in one step. */
const STEP_UNITS = 256;

/** How a step of the scan ended. */
const Step = {
  /** All its units were looked at. */
  GO_ON: 0,
  /** The scan ends, and the records found so far are the answer. */
  END: 1,
  /** Nothing was looked at yet, and bytes must be read from disk first. */
  WAIT: 2,
} as const;
type Step = (typeof Step)[keyof typeof Step];

export interface QueueScanOptions extends LogParts {
  readonly failStop: FailStop;
  recordLook: RecordLook;
  notes: DamageNotes;
  /** The distance from the log's end within which a record counts as "in memory". */
  inMemoryBytes: () => number;
}

export class QueueScan {
  readonly #failStop: FailStop;
  readonly #log: CommitLog;
  readonly #queues: QueueStore;
  readonly #ext: ConsumeQueueExt | undefined;
  readonly #config: MessageStoreConfig;
  readonly #recordLook: RecordLook;
  readonly #notes: DamageNotes;
  readonly #inMemoryBytes: () => number;
  readonly #units = new Uint8Array(STEP_UNITS * CQ_UNIT_BYTES);
  readonly #unitView = viewOf(this.#units);

  // These hold the state of the current scan. Values are queue offsets unless noted.
  #next = 0;
  #end = 0;
  /** The end of the queue file that is read. */
  #fileEnd = 0;
  #files = 0;
  /** The scan stops at this offset. */
  #scanEnd = 0;
  /** Records below this physical offset were removed from the log. */
  #skipBelow = 0;
  /** The physical offset of the last unit. */
  #newest = 0;
  #coldBelow = -1;
  #status: GetMessageStatus = GetMessageStatus.NO_MATCHED_MESSAGE;

  constructor(options: QueueScanOptions) {
    this.#failStop = options.failStop;
    this.#log = options.log;
    this.#queues = options.kinds.queues;
    this.#ext = options.kinds.ext;
    this.#config = options.config;
    this.#recordLook = options.recordLook;
    this.#notes = options.notes;
    this.#inMemoryBytes = options.inMemoryBytes;
  }

  /** See `MessageStore.select`. The offset must be inside the queue. Records below `coldBelow` count as cold. */
  run(queue: ConsumeQueue, request: GetRequest, result: GetResult, coldBelow: number, ready: Ready): boolean {
    const { offset } = request;
    this.#begin(queue, request, coldBelow);
    // Without a filter, one unit more than was asked for is enough to fill the answer.
    const firstStep = Math.min(STEP_UNITS, Math.max(1, request.maxMessages) + 1);
    while (this.#hasUnits(queue, result)) {
      const begun = this.#next > offset;
      const wanted = Math.min(begun ? STEP_UNITS : firstStep, this.#end - this.#next);
      const got = this.#queues.readUnits(queue, this.#next, wanted, this.#units, begun ? NOBODY_WAITS : ready);
      if (got < 0 && !begun) return false;
      if (got === 0 && result.count === 0) {
        return answer(result, GetMessageStatus.OFFSET_FOUND_NULL, Math.min(this.#fileEnd, queue.maxOffset));
      }
      if (got <= 0) break;
      const step = this.#look(queue, request, result, got, ready);
      if (step === Step.WAIT) return false;
      if (step === Step.END) break;
    }
    // Damaged units cannot trip these assertions, because `#look` leaves them out.
    const end = result.count === 0 ? 0 : result.positions[result.count - 1]! + result.sizes[result.count - 1]!;
    assert(end <= this.#log.committed, 'a pull returns a record that is not written (I1)', this.#failStop);
    const isInOrder = offset + result.count <= this.#next && this.#next <= queue.maxOffset;
    assert(isInOrder, 'a pull ends before its messages or behind its queue (I2)', this.#failStop);
    result.suggestPullingFromSlave = this.#log.committed - this.#newest > this.#inMemoryBytes();
    return answer(result, this.#status, this.#next);
  }

  #begin(queue: ConsumeQueue, { offset, maxMessages }: GetRequest, coldBelow: number): void {
    const perFile = queue.unitsPerFile;
    const { maxFilterMessageSize } = this.#config;
    this.#next = offset;
    this.#files = 1;
    this.#fileEnd = (Math.floor(offset / perFile) + 1) * perFile;
    this.#scanEnd = offset + Math.ceil(Math.max(maxFilterMessageSize, maxMessages * CQ_UNIT_BYTES) / CQ_UNIT_BYTES);
    this.#end = Math.min(queue.maxOffset, this.#fileEnd, this.#scanEnd);
    this.#skipBelow = 0;
    this.#newest = 0;
    this.#coldBelow = coldBelow;
    this.#status = GetMessageStatus.NO_MATCHED_MESSAGE;
  }

  /** Returns whether units are left. As in RocketMQ, the next queue file is read only if nothing has matched yet. */
  #hasUnits(queue: ConsumeQueue, result: GetResult): boolean {
    if (this.#next < this.#end) return true;
    const isAtFileEnd = this.#next === this.#fileEnd && this.#next < queue.maxOffset;
    if (result.count > 0 || !isAtFileEnd || this.#files >= this.#config.travelCqFileNumWhenGetMessage) return false;
    this.#files++;
    this.#fileEnd += queue.unitsPerFile;
    this.#end = Math.min(queue.maxOffset, this.#fileEnd, this.#scanEnd);
    return this.#next < this.#end;
  }

  /** Looks at the `count` units that were read, and takes those that match. */
  #look(queue: ConsumeQueue, request: GetRequest, result: GetResult, count: number, ready: Ready): Step {
    const { offset, maxMessages, maxBytes, filter } = request;
    const { committed: logEnd, minimum: logMinimum } = this.#log;
    const inMemoryBytes = this.#inMemoryBytes();
    const config = this.#config;
    const view = this.#unitView;
    const maxCount = Math.min(maxMessages, result.positions.length);
    const largest = config.maxMessageSize + MAX_SLACK;
    const filters = !filter.all || filter.record !== undefined;
    for (let at = 0; at < count * CQ_UNIT_BYTES; at += CQ_UNIT_BYTES) {
      const position = unitOffset(view, at);
      const size = unitSize(view, at);
      const inMemory = logEnd - position <= inMemoryBytes;
      if (isFull(config, result, size, 1, maxCount, maxBytes, inMemory)) return Step.END;
      const isFirst = this.#next === offset;
      const mayWait = isFirst ? ready : NOBODY_WAITS;
      const match = filters && position >= this.#skipBelow ? this.#matches(filter, queue, at, mayWait) : Look.PASSES;
      if (match === Look.WAIT) return isFirst ? Step.WAIT : Step.END;
      let isDamaged = size <= 0 || position < logMinimum || position + size > logEnd;
      // An implausibly large size is checked against the record's size field.
      if (size > largest && match === Look.PASSES && !isDamaged && size !== FILLER_SIZE) {
        const look = this.#recordLook.sizeAt(position, size, mayWait);
        if (look === Look.WAIT) return isFirst ? Step.WAIT : Step.END;
        isDamaged = look === Look.FAILS;
      }
      if (isFirst) result.firstPosition = position;
      this.#next++;
      this.#newest = position;
      if (match === Look.FAILS || (position < this.#skipBelow && position >= 0)) continue;
      if (isDamaged || size === FILLER_SIZE) this.#leaveOut(queue, result, position, size);
      else this.#take(result, position, size);
    }
    return Step.GO_ON;
  }

  /**
   * Returns whether a unit passes the filter: by its tag, then by the bits of its ext unit, then by the record's
   * properties.
   */
  #matches(filter: TagFilter, queue: ConsumeQueue, at: number, ready: Ready): Look {
    const view = this.#unitView;
    const ext = isExtAddress(view, at) ? extPosition(view, at) : -1;
    if (!filter.all) {
      if (ext < 0) {
        if (!filter.codes.has(unitTag(view, at))) return Look.FAILS;
      } else {
        const outcome = this.#ext?.read(queue, ext, ready);
        if (outcome === ExtRead.WAIT) return Look.WAIT;
        // If the tag cannot be read, the message passes. The client compares the real tag anyway.
        if (outcome === ExtRead.FOUND && !filter.codes.has(this.#ext!.tag)) return Look.FAILS;
      }
    }
    if (filter.record === undefined) return Look.PASSES;
    if (ext >= 0 && this.#ext !== undefined) {
      const outcome = this.#ext.readBits(queue, ext, ready);
      if (outcome === ExtRead.WAIT) return Look.WAIT;
      const { storeTimestamp, bits, bitBytes } = this.#ext;
      const hasBits = outcome === ExtRead.FOUND && bitBytes > 0;
      if (hasBits && !filter.record.mayMatch(storeTimestamp, bits, 0, bitBytes)) return Look.FAILS;
    }
    return this.#recordLook.at(filter.record, unitOffset(view, at), unitSize(view, at), ready);
  }

  #take(result: GetResult, position: number, size: number): void {
    result.positions[result.count] = position;
    result.queueOffsets[result.count] = this.#next - 1;
    result.sizes[result.count] = size;
    result.count++;
    result.totalBytes += size;
    if (position < this.#coldBelow) result.coldBytes += size;
    this.#status = GetMessageStatus.FOUND;
    this.#skipBelow = 0;
  }

  /** Skips a unit whose record has expired, or that is a filler or damaged. */
  #leaveOut(queue: ConsumeQueue, result: GetResult, position: number, size: number): void {
    if (result.count === 0) this.#status = GetMessageStatus.MESSAGE_WAS_REMOVING;
    const isFiller = size === FILLER_SIZE;
    const isGone = size > 0 && !isFiller && position >= 0 && position < this.#log.minimum;
    const { fileSize } = this.#log;
    this.#skipBelow = isGone ? Math.floor(position / fileSize + 1) * fileSize : 0;
    if (!isGone && !isFiller) this.#notes.unit(queue, this.#next - 1, position);
  }
}

// Selects the records of one pull from a plain queue. Each step reads some units, judges them all, and then takes those
// that match. So a filter fetches the records of its candidates together.

import { assert, type FailStop, GantryError, viewOf } from '../../common/index.ts';
import {
  type ConsumeQueue,
  type ConsumeQueueExt,
  CQ_UNIT_BYTES,
  ExtUnit,
  extPosition,
  FILLER_SIZE,
  isExtAddress,
  type QueueStore,
  unitOffset,
  unitSize,
  unitTag,
} from '../derived/consume-queue/index.ts';
import type { LogParts } from '../derived/dispatch/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';
import type { Steps } from '../log/segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import type { CorruptionWarnings } from './corruption-warnings.ts';
import { GetMessageStatus, type GetRequest, type GetResult, type RecordFilter, type TagFilter } from './get.ts';
import { canBeRecord, isRecordAt, judge } from './record-peek.ts';
import { addRecord } from './result-records.ts';
import { ScanLimit } from './scan-limit.ts';
import { answer, isFull, MAX_SLACK } from './select-rules.ts';

/** At most this many units are read in one step. */
const STEP_UNITS = 400;

const Verdict = { MATCHES: 0, REJECTED: 1, CORRUPT: 2 } as const;

export interface QueueScanOptions extends LogParts {
  readonly failStop: FailStop;
  notes: CorruptionWarnings;
  /** The distance from the log's end within which a record counts as "in memory". */
  inMemoryBytes: () => number;
}

/** An object runs one scan at a time. */
export class QueueScan {
  readonly #options: QueueScanOptions;
  readonly #failStop: FailStop;
  readonly #log: CommitLog;
  readonly #queues: QueueStore;
  readonly #ext: ConsumeQueueExt | undefined;
  readonly #config: MessageStoreConfig;
  readonly #notes: CorruptionWarnings;
  readonly #inMemoryBytes: () => number;
  /** The units of this step, and a verdict for each. They grow with the steps, since many scans may wait at once. */
  #units = new Uint8Array(0);
  #unitView = viewOf(this.#units);
  #verdicts = new Uint8Array(0);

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
    this.#options = options;
    this.#failStop = options.failStop;
    this.#log = options.log;
    this.#queues = options.queueStores.queues;
    this.#ext = options.queueStores.ext;
    this.#config = options.config;
    this.#notes = options.notes;
    this.#inMemoryBytes = options.inMemoryBytes;
  }

  /** The offset must be inside the queue. Records below `coldBelow` count as cold. */
  *run(queue: ConsumeQueue, request: GetRequest, result: GetResult, coldBelow: number): Steps {
    const { offset, filter, maxMessages } = request;
    this.#begin(queue, request, coldBelow);
    // Steps begin small and double, so a scan reads at most about twice what it needs. Tags cost too little for that.
    const isByTag = !filter.all && filter.record === undefined;
    const limit = new ScanLimit(this.#options);
    try {
      let step = isByTag ? STEP_UNITS : Math.ceil(maxMessages);
      while (this.#hasUnits(queue, result)) {
        const wanted = Math.min(Math.max(1, step), STEP_UNITS, this.#end - this.#next);
        this.#makeRoom(wanted);
        let count = yield* this.#queues.fetchUnits(queue, this.#next, wanted, this.#units);
        if (count === 0 && result.count === 0) {
          return answer(result, GetMessageStatus.OFFSET_FOUND_NULL, Math.min(this.#fileEnd, queue.maxOffset));
        }
        if (!this.#judgeUnits(filter, count)) yield* this.#judgeSpecialUnits(queue, filter, count);
        if (filter.record !== undefined) count = yield* this.#judgeRecords(filter.record, count, limit);
        if (count === 0 || !this.#takeMatches(queue, request, result, count) || limit.isReached) break;
        step *= 2;
        if (filter.record !== undefined) step = Math.min(step, unitsToFill(request, result, this.#next));
      }
    } catch (error) {
      // What precedes an unreadable place is answered. The next pull gets the error.
      if (!(error instanceof GantryError) || result.count === 0) throw error;
    }
    // Damaged units cannot trip these assertions, because `#takeMatches` leaves them out.
    const end = result.count === 0 ? 0 : result.positions[result.count - 1]! + result.sizes[result.count - 1]!;
    assert(end <= this.#log.committed, 'a pull returns a record that is not written (I1)', this.#failStop);
    const isInOrder = offset + result.count <= this.#next && this.#next <= queue.maxOffset;
    assert(isInOrder, 'a pull ends before its messages or behind its queue (I2)', this.#failStop);
    result.suggestPullingFromSlave = this.#log.committed - this.#newest > this.#inMemoryBytes();
    answer(result, this.#status, this.#next);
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

  #makeRoom(count: number): void {
    if (count <= this.#verdicts.length) return;
    this.#units = new Uint8Array(count * CQ_UNIT_BYTES);
    this.#unitView = viewOf(this.#units);
    this.#verdicts = new Uint8Array(count);
  }

  /** Judges the units by their tags. Returns false if some need `#judgeSpecialUnits`. */
  #judgeUnits({ all, codes, record }: TagFilter, count: number): boolean {
    const view = this.#unitView;
    const verdicts = this.#verdicts;
    const largest = this.#config.maxMessageSize + MAX_SLACK;
    const filters = !all || record !== undefined;
    // Most filters name one tag, and a comparison costs a fraction of a look-up.
    const only = codes.size === 1 ? codes.values().next().value : undefined;
    let isSettled = true;
    for (let i = 0, at = 0; i < count; i++, at += CQ_UNIT_BYTES) {
      const hasExt = filters && isExtAddress(view, at);
      const tag = unitTag(view, at);
      const isWanted = all || hasExt || (only === undefined ? codes.has(tag) : tag === only);
      verdicts[i] = isWanted ? Verdict.MATCHES : Verdict.REJECTED;
      if (hasExt || unitSize(view, at) > largest) isSettled = false;
    }
    return isSettled;
  }

  /** Judges units by the tags and filter bits in their ext units, and compares implausible sizes with the records'. */
  *#judgeSpecialUnits(queue: ConsumeQueue, { all, codes, record }: TagFilter, count: number): Steps {
    const view = this.#unitView;
    const largest = this.#config.maxMessageSize + MAX_SLACK;
    const exts = all && record === undefined ? undefined : this.#ext;
    const ext = new ExtUnit();
    for (let i = 0, at = 0; i < count; i++, at += CQ_UNIT_BYTES) {
      const position = unitOffset(view, at);
      const size = unitSize(view, at);
      if (position < this.#log.minimum) continue;
      // If the ext unit cannot be read, the message passes. The client compares the real tag anyway.
      if (exts !== undefined && isExtAddress(view, at) && (yield* exts.fetch(queue, extPosition(view, at), ext))) {
        const lacksBits =
          ext.bitBytes > 0 && record?.mayMatch(ext.storeTimestamp, ext.bytes, 0, ext.bitBytes) === false;
        if (lacksBits || !(all || codes.has(ext.tag))) this.#verdicts[i] = Verdict.REJECTED;
      }
      if (size <= largest || this.#verdicts[i] !== Verdict.MATCHES) continue;
      if (!(yield* isRecordAt(this.#log, position, size))) this.#verdicts[i] = Verdict.CORRUPT;
    }
  }

  /** Judges the remaining candidates by their properties. Returns how many of the units are judged. */
  *#judgeRecords(filter: RecordFilter, count: number, limit: ScanLimit): Steps<number> {
    const log = this.#log;
    const view = this.#unitView;
    const candidates: number[] = [];
    const positions: number[] = [];
    const sizes: number[] = [];
    for (let unit = 0; unit < count; unit++) {
      const position = unitOffset(view, unit * CQ_UNIT_BYTES);
      const size = unitSize(view, unit * CQ_UNIT_BYTES);
      if (this.#verdicts[unit] !== Verdict.MATCHES || !canBeRecord(log, position, size)) continue;
      candidates.push(unit);
      positions.push(position);
      sizes.push(size);
    }
    if (candidates.length === 0) return count;
    const judged = yield* judge(filter, positions, sizes, (ranges) => log.reads.candidates(ranges, limit));
    for (const index of judged.rejected) this.#verdicts[candidates[index]!] = Verdict.REJECTED;
    return candidates[judged.count] ?? count;
  }

  /** Passes `count` judged units, and takes those that match. Returns false if the result is full. */
  #takeMatches(queue: ConsumeQueue, request: GetRequest, result: GetResult, count: number): boolean {
    const { offset, maxMessages, maxBytes } = request;
    const { committed: logEnd, minimum: logMinimum } = this.#log;
    const inMemoryBytes = this.#inMemoryBytes();
    const config = this.#config;
    const view = this.#unitView;
    const verdicts = this.#verdicts;
    const maxCount = Math.min(maxMessages, result.positions.length);
    if (this.#next === offset) result.firstPosition = unitOffset(view, 0);
    for (let i = 0, at = 0; i < count; i++, at += CQ_UNIT_BYTES) {
      const position = unitOffset(view, at);
      const size = unitSize(view, at);
      if (isFull(config, result, size, 1, maxCount, maxBytes, logEnd - position <= inMemoryBytes)) return false;
      this.#next++;
      this.#newest = position;
      if (verdicts[i] === Verdict.REJECTED || (position < this.#skipBelow && position >= 0)) continue;
      const isInLog = size > 0 && size !== FILLER_SIZE && position >= logMinimum && position + size <= logEnd;
      if (isInLog && verdicts[i] === Verdict.MATCHES) this.#take(result, position, size);
      else this.#leaveOut(queue, result, position, size);
    }
    return result.count === 0 || result.count < maxCount;
  }

  #take(result: GetResult, position: number, size: number): void {
    addRecord(result, position, size, this.#next - 1);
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

/** Estimates from the matches so far how many more units fill the result, since a filter reads each one's record. */
function unitsToFill({ maxMessages, offset }: GetRequest, { count }: GetResult, next: number): number {
  return count === 0 ? STEP_UNITS : Math.ceil(((maxMessages - count) * (next - offset)) / count);
}

// Batch queues are the queues of topics whose records may hold many messages each (attribute queue.type = BatchCQ). A
// unit says where a record is stored and which queue offsets its messages have. See docs/formats/consume-queue.md.
// RocketMQ calls this BatchConsumeQueue.
//
//   <root>/batchconsumequeue/<topic>/<queueId>/<20 digits>
//   unit, 46 bytes:  physicalOffset i64 | size i32 | tagsCode i64 | store time i64 | base i64 | count i16 |
//                    compacted i32 = -1 | 0 i32
//
// `base` is the queue offset of the record's first message. Bases, store times and physical offsets only grow from unit
// to unit, so a binary search finds the unit of a queue offset: the last one whose base is not higher.
//
// A record with several messages takes one entry in the queue. A single message that is sent to such a topic is
// delivered too. RocketMQ stores that message and never delivers it.

import { firstReached, type Logger, newList, peekI64, viewOf, writeI64 } from '../../../common/index.ts';
import type { ReadWindow, Steps } from '../../log/segment/index.ts';
import { existing, walkable } from './by-queue-id.ts';
import { UnitPut } from './consume-queue.ts';
import { type SegmentedFile, type SegmentedFileOptions, SegmentedFileStore } from './segmented-files.ts';

/** The number of bytes of a unit. */
export const BATCH_UNIT_BYTES = 46;
const STEP_UNITS = 1424;

export class BatchQueue {
  readonly isBatch = true;
  readonly topic: string;
  readonly queueId: number;
  readonly stream: SegmentedFile;
  /** The first queue offset that can be read. */
  minOffset = 0;
  /** The queue offset after the last dispatched message. */
  maxOffset = 0;
  /** The queue offset that the next stored message gets. */
  nextOffset = 0;
  /** The end of the newest unit's record in the log, or -1 if there is none. */
  maxPhysicalEnd = -1;
  /** Messages below this queue offset have durable units. */
  synced = 0;
  /** Whether dispatch reports new messages to the arrival listener, for example for a waiting pull. */
  watched = false;

  constructor(stream: SegmentedFile) {
    this.topic = stream.topic;
    this.queueId = stream.queueId;
    this.stream = stream;
  }

  /** Returns true if the queue has no units. */
  get isFresh(): boolean {
    return this.stream.end === this.stream.start && this.maxPhysicalEnd === -1;
  }

  get truncations(): number {
    return this.stream.truncations;
  }

  /** Returns the index of the first unit. */
  get firstUnit(): number {
    return this.stream.start / BATCH_UNIT_BYTES;
  }

  /** Returns the index after the last unit. */
  get endUnit(): number {
    return this.stream.end / BATCH_UNIT_BYTES;
  }
}

/** A unit that was read. Each reader has one such object and reuses it. */
export class BatchUnit {
  physicalOffset = 0;
  size = 0;
  /** The low 32 bits of the tagsCode. */
  tag = 0;
  storeTimestamp = 0;
  base = 0;
  count = 0;
  /** Whether the last bytes read are a valid unit. */
  isIntact = false;
  readonly bytes: Uint8Array = new Uint8Array(BATCH_UNIT_BYTES);
  readonly #view = viewOf(this.bytes);

  /** Reads the fields from `bytes`. Returns false if they are not a valid unit. */
  parse(): boolean {
    const view = this.#view;
    this.physicalOffset = peekI64(view, 0);
    this.size = view.getInt32(8);
    this.tag = view.getInt32(16);
    this.storeTimestamp = peekI64(view, 20);
    this.base = peekI64(view, 28);
    this.count = view.getInt16(36);
    return this.physicalOffset >= 0 && this.size > 0 && this.base >= 0 && this.count > 0;
  }
}

export class BatchQueueStore {
  readonly #streams: SegmentedFileStore;
  readonly #logger: Logger;
  readonly unitsPerFile: number;
  readonly #topics = new Map<string, BatchQueue[]>();
  readonly #unit = new BatchUnit();

  /** `fileSize` must be a multiple of BATCH_UNIT_BYTES. */
  constructor(options: SegmentedFileOptions) {
    this.#streams = new SegmentedFileStore({ ...options, unitBytes: BATCH_UNIT_BYTES });
    this.#logger = options.logger;
    this.unitsPerFile = options.fileSize / BATCH_UNIT_BYTES;
  }

  has(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /** Returns whether there are no batch queues. */
  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  find(topic: string, queueId: number): BatchQueue | undefined {
    return this.#topics.get(topic)?.[queueId];
  }

  findOrCreate(topic: string, queueId: number): BatchQueue {
    const queues = this.#topics.getOrInsertComputed(topic, newList);
    queues[queueId] ??= new BatchQueue(this.#streams.findOrCreate(topic, queueId));
    return queues[queueId];
  }

  *all(): IterableIterator<BatchQueue> {
    for (const queues of this.#topics.values()) {
      for (const queue of walkable(queues)) if (queue !== undefined) yield queue;
    }
  }

  /** Returns the queues of a topic. */
  of(topic: string): readonly BatchQueue[] {
    return existing(this.#topics.get(topic));
  }

  /**
   * Stores the unit of a record whose messages have the queue offsets [base, base + count). Gantry refuses a base that
   * is too low. RocketMQ's putBatchMessagePositionInfo checks only the physical offset, and appends the unit regardless
   * of its base.
   */
  put(
    queue: BatchQueue,
    physicalOffset: number,
    size: number,
    tagsCode: number,
    storeTimestamp: number,
    base: number,
    count: number,
  ): UnitPut {
    if (physicalOffset + size <= queue.maxPhysicalEnd) return UnitPut.REPEATED;
    if (base < queue.maxOffset) return UnitPut.CONFLICT;
    const { stream } = queue;
    const isFirst = queue.isFresh;
    const at = stream.extend(BATCH_UNIT_BYTES);
    writeBatchUnit(stream.tailView, at, physicalOffset, size, tagsCode, storeTimestamp, base, count);
    this.#streams.appended(stream, BATCH_UNIT_BYTES);
    const outcome = base === queue.maxOffset || isFirst ? UnitPut.APPENDED : UnitPut.AFTER_GAP;
    if (isFirst) queue.minOffset = base;
    queue.maxOffset = base + count;
    queue.maxPhysicalEnd = physicalOffset + size;
    if (queue.nextOffset < queue.maxOffset) queue.nextOffset = queue.maxOffset;
    return outcome;
  }

  /**
   * Lets a new queue begin at `queueOffset`. A batch queue has no filler units, so it gets one unit for a made-up
   * record instead. That record ends where the log begins, and is therefore treated as expired.
   */
  beginAt(queue: BatchQueue, queueOffset: number, logMinimum: number): void {
    if (logMinimum === 0 || queueOffset === 0) return;
    this.put(queue, logMinimum - 1, 1, 0, 0, queueOffset - 1, 1);
    queue.minOffset = queueOffset;
  }

  /** Reads the unit with this index into `unit`. */
  *read(queue: BatchQueue, index: number, unit: BatchUnit, window: ReadWindow): Steps {
    yield* this.#streams.read(queue.stream, index * BATCH_UNIT_BYTES, BATCH_UNIT_BYTES, unit.bytes, window);
    unit.isIntact = unit.parse();
  }

  /** Reads whole units from `index` on into `target`, without waiting. Returns their number. */
  readUnitsSync(queue: BatchQueue, index: number, count: number, target: Uint8Array): number {
    const got = this.#streams.readSync(queue.stream, index * BATCH_UNIT_BYTES, count * BATCH_UNIT_BYTES, target);
    return Math.floor(got / BATCH_UNIT_BYTES);
  }

  /** Works as `read`, without waiting. It is meant for the start. Returns false if there is no such unit. */
  readSync(queue: BatchQueue, index: number, unit: BatchUnit): boolean {
    const got = this.#streams.readSync(queue.stream, index * BATCH_UNIT_BYTES, BATCH_UNIT_BYTES, unit.bytes);
    return got === BATCH_UNIT_BYTES && unit.parse();
  }

  sweep(): boolean {
    return this.#streams.sweep();
  }

  flush(done: Parameters<SegmentedFileStore['flush']>[0]): void {
    const ends = [...this.all()].map((queue) => ({ queue, end: queue.maxOffset }));
    this.#streams.flush((error) => {
      if (error === undefined) {
        for (const { queue, end } of ends) queue.synced = Math.max(queue.synced, Math.min(end, queue.maxOffset));
      }
      done(error);
    });
  }

  /** Removes the files of a queue, which then begins at 0 again. */
  clear(queue: BatchQueue): void {
    this.#streams.clear(queue.stream);
    queue.minOffset = 0;
    queue.maxOffset = 0;
    queue.nextOffset = 0;
    queue.synced = 0;
    queue.maxPhysicalEnd = -1;
  }

  removeQueue(queue: BatchQueue): void {
    this.#streams.removeStream(queue.stream);
    const queues = this.#topics.get(queue.topic);
    if (queues === undefined) return;
    delete queues[queue.queueId];
    if (walkable(queues).every((other) => other === undefined)) this.#topics.delete(queue.topic);
  }

  remove(topic: string): void {
    this.#topics.delete(topic);
    this.#streams.remove(topic);
  }

  removeAll(): void {
    this.#topics.clear();
    this.#streams.removeAll();
  }

  /** Returns whether nothing waits to be written or synced. */
  get isDurable(): boolean {
    return this.#streams.isDurable;
  }

  close(): void {
    this.#streams.close();
  }

  // --- Start and retention

  /** Finds every queue on disk, without opening a file. @throws GantryError STORE_FILE_SIZE. */
  load(): void {
    for (const { topic, queueId } of this.#streams.load()) this.findOrCreate(topic, queueId);
  }

  /**
   * Finds the end of a queue: it ends at the first invalid unit. Everything from there on is truncated. After an
   * unclean stop the last three files are checked, otherwise the last one.
   */
  recoverEnd(queue: BatchQueue, clean: boolean): void {
    const { stream } = queue;
    const { files } = stream;
    if (files.length === 0) return;
    const limit = stream.end / BATCH_UNIT_BYTES;
    const unit = this.#unit;
    const step = new Uint8Array(STEP_UNITS * BATCH_UNIT_BYTES);
    let end = files[Math.max(0, files.length - (clean ? 1 : 3))]!.base / BATCH_UNIT_BYTES;
    scan: while (end < limit) {
      const got = this.#streams.readSync(stream, end * BATCH_UNIT_BYTES, step.length, step) / BATCH_UNIT_BYTES;
      if (got < 1) break;
      for (let i = 0; i < got; i++) {
        unit.bytes.set(step.subarray(i * BATCH_UNIT_BYTES, (i + 1) * BATCH_UNIT_BYTES));
        if (!unit.parse()) break scan;
        end++;
      }
    }
    this.endAt(queue, end);
  }

  /** Ends a queue at the unit with this index, and truncates its files there. */
  endAt(queue: BatchQueue, end: number): void {
    const hasUnits = end > queue.firstUnit;
    this.#streams.truncate(queue.stream, end * BATCH_UNIT_BYTES);
    // A queue without units begins again with the first file, as one that is built from the log does.
    if (hasUnits) queue.stream.resetTo(end * BATCH_UNIT_BYTES);
    else this.#streams.clear(queue.stream);
    const unit = this.#unit;
    const found = hasUnits && this.readSync(queue, end - 1, unit);
    queue.maxOffset = found ? unit.base + unit.count : 0;
    queue.nextOffset = queue.maxOffset;
    queue.synced = queue.maxOffset;
    queue.maxPhysicalEnd = found ? unit.physicalOffset + unit.size : -1;
    queue.minOffset = Math.min(queue.minOffset, queue.maxOffset);
  }

  /**
   * Drops the unit of the record at `physicalOffset` and all later ones: the start is about to dispatch these records
   * again.
   */
  rebuildFrom(queue: BatchQueue, physicalOffset: number): void {
    this.#truncateUnits(queue, (unit) => unit.physicalOffset < physicalOffset);
  }

  /**
   * Drops units whose record does not end at or below `logEnd`. If none is left, the queue continues where it began,
   * because the queue offsets of expired messages must not be reused.
   */
  truncateToLog(queue: BatchQueue, logEnd: number, logMinimum: number): void {
    if (queue.maxPhysicalEnd <= logEnd) return;
    const before = queue.endUnit - queue.firstUnit;
    const { queueOffset } = this.minimumAt(queue, logMinimum);
    this.#truncateUnits(queue, (unit) => unit.physicalOffset + unit.size <= logEnd);
    const left = queue.endUnit - queue.firstUnit;
    // The end is below the minimum when an empty log is moved. Its queues begin again then.
    if (left === 0 && logEnd >= logMinimum) this.beginAt(queue, queueOffset, logMinimum);
    this.#logger.warn(
      `${queue.topic} queue ${queue.queueId}: ${before - left} units point beyond the log's end ${logEnd}; the queue ends at ${queue.maxOffset} now`,
    );
  }

  #truncateUnits(queue: BatchQueue, keeps: (unit: BatchUnit) => boolean): void {
    const unit = this.#unit;
    let end = queue.endUnit;
    while (end > queue.firstUnit && !(this.readSync(queue, end - 1, unit) && keeps(unit))) end--;
    if (end === queue.endUnit) return;
    // `endAt` forgets the tail, so units that are only in memory must be written first.
    this.#streams.write(queue.stream);
    this.endAt(queue, end);
  }

  /**
   * Returns where a queue begins if the log begins at `logMinimum`: the index of the first unit whose record is still
   * there, and the queue offset of its first message. If there is no such unit, it returns the queue's end. RocketMQ
   * calls this correctMinOffset.
   */
  minimumAt(queue: BatchQueue, logMinimum: number): { unit: number; queueOffset: number } {
    const unit = this.#unit;
    const isGone = (index: number): boolean | undefined =>
      this.readSync(queue, index, unit) ? unit.physicalOffset < logMinimum : undefined;
    const { firstUnit, endUnit } = queue;
    const first = firstUnit < endUnit && isGone(firstUnit) === false ? firstUnit : vote(firstUnit, endUnit, isGone);
    for (let index = first; index < endUnit; index++) {
      if (isGone(index) !== false) continue;
      const { base } = unit;
      // A damaged base may be too high, so it is limited to the base of the next unit.
      const maxBase = this.readSync(queue, index + 1, unit) ? Math.min(unit.base, queue.maxOffset) : queue.maxOffset;
      return { unit: index, queueOffset: Math.min(base, maxBase) };
    }
    return { unit: endUnit, queueOffset: queue.maxOffset };
  }

  /** Lets a queue begin where the log does. Removes files whose records are all gone, except the newest file. */
  correctMinimum(queue: BatchQueue, logMinimum: number): void {
    if (queue.firstUnit === queue.endUnit) return;
    const { unit, queueOffset } = this.minimumAt(queue, logMinimum);
    queue.minOffset = queueOffset;
    this.#streams.removeFilesBelow(queue.stream, unit * BATCH_UNIT_BYTES);
  }
}

/**
 * Finds the first index in [first, end) for which `isBefore` is false, by binary search. `isBefore` returns undefined
 * for a damaged unit. So that one damaged unit doesn't mislead the search, each step also asks both neighbours, and the
 * majority decides; if only one neighbour can answer, the unit itself decides. The result may be the damaged unit or
 * the one after it.
 */
function vote(first: number, end: number, isBefore: (index: number) => boolean | undefined): number {
  const ask = (index: number): boolean | undefined => (index < first || index >= end ? undefined : isBefore(index));
  return firstReached(first, end, (middle) => !isBeforeByVote(ask(middle), ask(middle - 1), ask(middle + 1)));
}

/** Decides one step of `vote`. */
export function isBeforeByVote(own?: boolean, previous?: boolean, next?: boolean): boolean {
  const weight = (isBefore?: boolean): number => (isBefore === undefined ? 0 : isBefore ? 1 : -1);
  return 1.5 * weight(own) + weight(previous) + weight(next) > 0;
}

/** The queue files of a compaction log have the same units, with one message each. */
export function writeBatchUnit(
  view: DataView,
  at: number,
  position: number,
  size: number,
  tagsCode: number,
  storeTimestamp: number,
  queueOffset: number,
  count = 1,
): void {
  writeI64(view, at, position);
  view.setInt32(at + 8, size);
  writeI64(view, at + 12, tagsCode);
  writeI64(view, at + 20, storeTimestamp);
  writeI64(view, at + 28, queueOffset);
  view.setInt16(at + 36, count);
  view.setInt32(at + 38, -1);
  view.setInt32(at + 42, 0);
}

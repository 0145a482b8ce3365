// Writes the units in the queues' tails to RocksDB, one batch at a time and outside the event loop.
//
// Units are held back until each queue has a run of consecutive ones, because neighbouring keys are cheap to insert,
// and share one `max` row. There is no WAL. So a crash loses the newest batches, and the start dispatches their records
// again.

import { type FailStop, Fifo, SharedRun, viewOf, writeI64 } from '../../../common/index.ts';
import { type Database, type Family, WriteBatch } from '../../../io/rocksdb/index.ts';
import type { ConsumeQueue } from '../consume-queue/consume-queue.ts';
import { CQ_UNIT_BYTES, unitOffset } from '../consume-queue/unit.ts';
import {
  BOUND_FAMILY,
  boundKey,
  boundValue,
  CHECKPOINT_KEY,
  checkpointValue,
  ROW_UNIT_BYTES,
  UNIT_FAMILY,
  unitKey,
  unitRange,
} from './queue-rows.ts';

/** Building a batch of this many rows takes about a millisecond. */
const BATCH_ROWS = 8192;
/**
 * Writing begins when the waiting queues have this many units on average, or all together MAX_WAITING_UNITS (56 MiB).
 */
const RUN_UNITS = 64;
const MAX_WAITING_UNITS = 2 * 1024 * 1024;
/** Recovery, rebuilds and the back-fill pause if writing is behind by this many units. */
const BACKLOG_UNITS = 512 * 1024;

export class RowWriter {
  /** The number of units in the tails that the database does not have yet. */
  waitingUnits = 0;
  /** The number of batches written so far. */
  batches = 0;
  readonly #database: Database;
  readonly #failStop: FailStop;
  readonly #units: Family;
  readonly #bounds: Family;
  readonly #onWritten: (queue: ConsumeQueue) => void;
  /** The queues with units to write, oldest first. `#served` counts those that have left this list. */
  readonly #waiting = new Fifo<ConsumeQueue>();
  #served = 0;
  /**
   * Where the run of the first queue in `#waiting` ends, if it needs several batches. The end is fixed when the run
   * begins; otherwise a busy queue would stay first for ever.
   */
  #runEnd = Number.POSITIVE_INFINITY;
  /**
   * `#next` is being filled, and `#sent` is being written. After a failed write, `#sent` is kept and tried again first.
   */
  #next = new WriteBatch();
  #sent = new WriteBatch();
  /** For each queue in `#sent`, the queue offset at which its rows will end after that batch. */
  readonly #sentTo = new Map<ConsumeQueue, number>();
  readonly #writing = new SharedRun();
  readonly #value = new Uint8Array(ROW_UNIT_BYTES);
  readonly #valueView = viewOf(this.#value);

  constructor(database: Database, failStop: FailStop, onWritten: (queue: ConsumeQueue) => void) {
    this.#database = database;
    this.#failStop = failStop;
    this.#units = database.family(UNIT_FAMILY);
    this.#bounds = database.family(BOUND_FAMILY);
    this.#onWritten = onWritten;
  }

  added(queue: ConsumeQueue, units: number): void {
    this.waitingUnits += units;
    if (queue.listed || units === 0) return;
    queue.listed = true;
    this.#waiting.push(queue);
  }

  get #excess(): number {
    return this.waitingUnits - Math.min(MAX_WAITING_UNITS, BATCH_ROWS + this.#waiting.length * RUN_UNITS);
  }

  get isDue(): boolean {
    return this.#excess > 0;
  }

  get isFarBehind(): boolean {
    return this.#excess > BACKLOG_UNITS;
  }

  get isIdle(): boolean {
    return this.waitingUnits === 0 && this.#next.count === 0 && this.#sent.count === 0;
  }

  get waitingQueues(): number {
    return this.#waiting.length;
  }

  /** Writes one batch, or waits for the one under way. */
  step(): Promise<void> {
    return this.#writing.run(() => this.#write());
  }

  /** Writes all units and other changes that wait now. */
  async writeAll(): Promise<void> {
    const served = this.#served + this.#waiting.length;
    this.#runEnd = Number.POSITIVE_INFINITY;
    while (this.#served < served) await this.step();
    await this.writeChanges();
  }

  /** Writes the changes that were made by the methods below. */
  async writeChanges(): Promise<void> {
    const batches = this.batches + Math.sign(this.#sent.count) + Math.sign(this.#next.count);
    while (this.batches < batches) await this.step();
  }

  /**
   * Call this before a queue is truncated at `queueOffset`. Returns where its rows end, including those that are being
   * written.
   */
  beforeTruncation(queue: ConsumeQueue, queueOffset: number): number {
    const sentTo = this.#sentTo.get(queue);
    if (sentTo !== undefined && queueOffset > queue.written) this.#sentTo.set(queue, Math.min(sentTo, queueOffset));
    else this.#sentTo.delete(queue);
    this.waitingUnits -= queue.maxOffset - Math.max(queueOffset, queue.written);
    return sentTo ?? queue.written;
  }

  /** An unknown physical offset is passed as -1 and stored as 0, which makes a Java broker search for it. */
  putBound({ topic, queueId }: ConsumeQueue, bound: 'min' | 'max', physicalOffset: number, queueOffset: number): void {
    this.#next.put(this.#bounds, boundKey(topic, queueId, bound), boundValue(Math.max(0, physicalOffset), queueOffset));
  }

  putCheckpoint(physicalOffset: number): void {
    this.#next.put(this.#bounds, CHECKPOINT_KEY, checkpointValue(physicalOffset));
  }

  deleteUnits({ topic, queueId }: ConsumeQueue, queueOffset: number, end?: number): void {
    const { from, to } = unitRange(topic, queueId, queueOffset, end);
    this.#next.deleteRange(this.#units, from, to);
  }

  deleteQueue(queue: ConsumeQueue): void {
    this.deleteUnits(queue, 0);
    for (const bound of ['min', 'max'] as const) {
      this.#next.delete(this.#bounds, boundKey(queue.topic, queue.queueId, bound));
    }
  }

  async #write(): Promise<void> {
    if (this.#sent.count === 0) {
      this.#takeRuns();
      if (this.#next.count === 0) return;
      [this.#sent, this.#next] = [this.#next, this.#sent];
    }
    await this.#database.write(this.#sent, 'no-wal');
    this.#sent.clear();
    this.batches++;
    for (const [queue, end] of this.#sentTo) {
      this.waitingUnits -= end - queue.written;
      queue.written = end;
      this.#onWritten(queue);
    }
    this.#sentTo.clear();
  }

  #takeRuns(): void {
    const waiting = this.#waiting;
    // A queue goes into a batch at most once, even if it is put back on the list.
    for (let left = waiting.length; left > 0 && this.#next.count < BATCH_ROWS; left--) {
      const queue = waiting.peek()!;
      this.#runEnd = Math.min(this.#runEnd, queue.maxOffset);
      const end = Math.min(this.#runEnd, queue.written + BATCH_ROWS);
      if (end > queue.written) this.#putRun(queue, end);
      if (end < this.#runEnd) return;
      this.#runEnd = Number.POSITIVE_INFINITY;
      waiting.shift();
      this.#served++;
      queue.listed = end < queue.maxOffset;
      if (queue.listed) waiting.push(queue);
    }
  }

  #putRun(queue: ConsumeQueue, end: number): void {
    queue.checkOrder(this.#failStop);
    const { written } = queue;
    if (queue.firstRow < 0 || queue.firstRow === written) {
      const place = queue.physicalOffsetAt(written);
      queue.firstRow = written;
      if (queue.minOffset === written) queue.minPhysicalOffset = place;
      this.putBound(queue, 'min', place, written);
    }
    const key = unitKey(queue.topic, queue.queueId, written);
    const keyView = viewOf(key);
    const value = this.#valueView;
    queue.visitTail(written, end, (tail, at, queueOffset, time) => {
      writeI64(keyView, key.length - 8, queueOffset);
      for (let i = 0; i < CQ_UNIT_BYTES; i += 4) value.setInt32(i, tail.getInt32(at + i));
      writeI64(value, CQ_UNIT_BYTES, time);
      this.#next.put(this.#units, key, this.#value);
    });
    this.putBound(queue, 'max', unitOffset(value, 0), end - 1);
    this.#sentTo.set(queue, end);
  }
}

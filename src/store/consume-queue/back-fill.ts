// With double writes, copies the units that the following side lacks from the leading side, while the store runs.
// RocketMQ lets a side that joins late begin empty, so it is complete only when all older messages have expired.
//
// Rows need the store time, which only the log has. So the copy goes through the log once, a window at a time, and each queue
// takes its units that point into the window.

import { type Clock, errorText, GantryError, type Logger, peekI64, SeldomWarning, viewOf } from '../../common/index.ts';
import type { Done } from '../../io/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import type { ConsumeQueue } from './consume-queue.ts';
import type { QueueStore } from './queue-store.ts';
import { StoreTimes } from './store-times.ts';
import { CQ_UNIT_BYTES, FILLER_SIZE, isUnit, unitOffset, unitSize } from './unit.ts';

/** Units that are read ahead: for one queue, and for all together. */
const MAX_READ_UNITS = 2048;
const ALL_READ_UNITS = 1024 * 1024;
/** Other work gets a turn after this time. */
const SLICE_MS = 5;
const RETRY_MS = 1000;
const PROGRESS_MS = 10_000;

export interface FillProgress {
  queuesLeft: number;
  unitsLeft: number;
  /** Whether the following side has everything, durably. A start may then let it lead. */
  isComplete: boolean;
}

export interface FillDependencies {
  clock: Clock;
  logger: Logger;
  log: CommitLog;
  askFlush: () => void;
}

/** Units of the leading queue, from `from` to `end`. */
interface ReadAhead {
  from: number;
  end: number;
  view: DataView;
}

export class BackFill {
  /** Saves whether the following side is complete. @throws GantryError IO, DISK_FULL. */
  save: (isComplete: boolean) => void = () => {};
  readonly #leading: QueueStore;
  readonly #following: QueueStore;
  readonly #needsTimes: boolean;
  /** The queues whose twins lack units. */
  readonly #behind = new Map<ConsumeQueue, ReadAhead | undefined>();
  #isComplete = true;
  /** Grows whenever a twin falls behind. */
  #setbacks = 0;
  /** undefined before the start and after the stop. */
  #around: FillDependencies | undefined;
  #isRunning = false;

  constructor(leading: QueueStore, following: QueueStore, needsTimes: boolean) {
    this.#leading = leading;
    this.#following = following;
    this.#needsTimes = needsTimes;
  }

  get progress(): FillProgress {
    let unitsLeft = 0;
    for (const { maxOffset, minOffset, twin } of this.#behind.keys())
      unitsLeft += maxOffset - Math.max(minOffset, twin!.maxOffset);
    return { queuesLeft: this.#behind.size, unitsLeft, isComplete: this.#isComplete };
  }

  get isLevel(): boolean {
    return this.#behind.size === 0;
  }

  get awaitsFlush(): boolean {
    return this.isLevel && !this.#isComplete;
  }

  add(queue: ConsumeQueue): void {
    this.#behind.set(queue, undefined);
    this.#following.doubtFrom?.(0);
    this.#isComplete = false;
    this.#setbacks++;
  }

  /** Empties the twin of a queue, and fills it again. */
  again(queue: ConsumeQueue): void {
    if (this.#isComplete) this.save(false);
    this.add(queue);
    this.#following.clear(queue.twin!);
    if (this.#around !== undefined) this.start(this.#around);
  }

  /** Call this when units of a queue were removed. */
  changed(queue: ConsumeQueue): void {
    if (this.#behind.has(queue)) this.#behind.set(queue, undefined);
  }

  /** Flushes the following side. If it was level before, it is complete then. */
  flush(done: Done): void {
    const levelAt = this.awaitsFlush ? this.#setbacks : -1;
    this.#following.flush((error) => {
      if (error !== undefined || levelAt !== this.#setbacks) return done(error);
      try {
        this.save(true);
      } catch (failure) {
        return done(failure as GantryError);
      }
      this.#isComplete = true;
      this.#around?.logger.info('the queues are complete in files and in RocksDB; either side may lead now');
      done(undefined);
    });
  }

  start(around: FillDependencies): void {
    this.#around = around;
    if (!this.#isRunning) void this.#run(around);
  }

  stop(): void {
    this.#around = undefined;
  }

  async #run({ clock, logger, log, askFlush }: FillDependencies): Promise<void> {
    this.#isRunning = true;
    const seldom = new SeldomWarning(clock, logger);
    const times = this.#needsTimes ? new StoreTimes(log) : undefined;
    const rest = (): Promise<void> => new Promise((resolve) => clock.after(RETRY_MS, resolve));
    while (this.#around !== undefined && !this.#isComplete) {
      try {
        await this.#copyAll(clock, logger, times);
        if (this.#around !== undefined) askFlush();
      } catch (error) {
        if (!(error instanceof GantryError)) throw error;
        if (this.#around !== undefined)
          seldom.warn('fill', `queues cannot be copied (${errorText(error)}); tried again`);
      }
      await rest();
    }
    this.#isRunning = false;
  }

  async #copyAll(clock: Clock, logger: Logger, times: StoreTimes | undefined): Promise<void> {
    let [turnAt, tellAt] = [Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY];
    while (!this.isLevel) {
      let [lowest, mayGoOn] = [Number.POSITIVE_INFINITY, false];
      for (const queue of this.#behind.keys()) {
        if (clock.monotonic() >= turnAt) {
          await this.#letWrite(clock);
          turnAt = clock.monotonic() + SLICE_MS;
        }
        if (this.#around === undefined) return;
        if (turnAt >= tellAt) {
          tellAt = turnAt + PROGRESS_MS;
          logger.info(
            `double write: ${this.progress.unitsLeft} units of ${this.#behind.size} queues are still to be copied`,
          );
        }
        const waitsFor = this.#copy(queue, times);
        if (waitsFor === undefined) mayGoOn = true;
        else lowest = Math.min(lowest, waitsFor);
      }
      if (!mayGoOn) await times?.moveTo(lowest);
    }
  }

  async #letWrite(clock: Clock): Promise<void> {
    await this.#following.backlog?.();
    do await new Promise<void>((resolve) => clock.soon(resolve));
    while (this.#around !== undefined && this.#following.sweep());
  }

  /** Copies some units. If it stops at a record outside the window, it returns that record's place. */
  #copy(queue: ConsumeQueue, times: StoreTimes | undefined): number | undefined {
    const twin = queue.twin!;
    const exists = this.#leading.find(queue.topic, queue.queueId) === queue;
    if (exists && twin.maxOffset < queue.minOffset) {
      this.#following.clear(twin);
      this.#following.beginAt(twin, queue.minOffset);
    }
    if (exists && twin.maxOffset < queue.maxOffset) {
      const { from, end, view } = this.#readAhead(queue, twin.maxOffset);
      for (let at = (twin.maxOffset - from) * CQ_UNIT_BYTES; twin.maxOffset < end; at += CQ_UNIT_BYTES) {
        const isMessage = isUnit(view, at) && unitSize(view, at) !== FILLER_SIZE;
        const time = isMessage && times !== undefined ? times.at(unitOffset(view, at)) : 0;
        if (time === undefined) return unitOffset(view, at);
        const { maxPhysicalEnd, maxOffset } = twin;
        // No unit may pass for a repeat, even if damage has put it out of order.
        twin.maxPhysicalEnd = 0;
        if (isMessage)
          this.#following.put(twin, unitOffset(view, at), unitSize(view, at), peekI64(view, at + 12), maxOffset, time);
        else {
          this.#following.put(twin, 0, FILLER_SIZE, 0, maxOffset, time);
          twin.maxPhysicalEnd = maxPhysicalEnd;
        }
      }
    }
    if (!exists || twin.maxOffset >= queue.maxOffset) this.#behind.delete(queue);
    return undefined;
  }

  #readAhead(queue: ConsumeQueue, from: number): ReadAhead {
    const known = this.#behind.get(queue);
    if (known !== undefined && from < known.end) return known;
    const count = Math.min(queue.maxOffset - from, MAX_READ_UNITS, Math.ceil(ALL_READ_UNITS / this.#behind.size));
    const bytes = new Uint8Array(count * CQ_UNIT_BYTES);
    // Two reads, where the units on disk end and those of the tail begin.
    for (let got = 0; got < count; ) {
      got += Math.max(
        1,
        this.#leading.readUnitsSync(queue, from + got, count - got, bytes.subarray(got * CQ_UNIT_BYTES)),
      );
    }
    const read = { from, end: from + count, view: viewOf(bytes) };
    this.#behind.set(queue, read);
    return read;
  }
}

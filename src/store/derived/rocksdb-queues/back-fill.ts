// With double writes, queues are stored twice: callers use the leading backend, and the following backend is a copy.
// This file copies the units that the following backend lacks, while the store runs. RocketMQ copies nothing, so a
// backend that was added later is complete only when all older messages have expired.
//
// Rows in RocksDB hold the store time, which units in files lack, so it must be read from the log. To read the log only
// once, the copy moves a window over it. For each window, every queue copies the units whose records are inside it.

import {
  type Clock,
  errorText,
  GantryError,
  type Logger,
  pause,
  peekI64,
  RateLimitedWarning,
  RETRY_MS,
  TimeSlice,
  viewOf,
} from '../../../common/index.ts';
import type { Done } from '../../../io/index.ts';
import type { ConsumeQueue } from '../consume-queue/consume-queue.ts';
import type { QueueStore } from '../consume-queue/queue-store.ts';
import { CQ_UNIT_BYTES, FILLER_SIZE, isUnit, unitOffset, unitSize } from '../consume-queue/unit.ts';
import { StoreTimes, type TimesSource } from './store-times.ts';

/** These limit the units that are read ahead, for one queue and for all together. */
const MAX_READ_UNITS = 2048;
const ALL_READ_UNITS = 1024 * 1024;
const PROGRESS_MS = 10_000;

export interface FillProgress {
  queuesLeft: number;
  unitsLeft: number;
  /** Whether the following backend has everything, durably. A start may then let it lead. */
  isComplete: boolean;
}

export interface FillDependencies {
  clock: Clock;
  logger: Logger;
  log: TimesSource;
  askCheckpoint: () => void;
}

/** The units of the leading queue, from `from` to `end`. */
interface ReadAhead {
  from: number;
  end: number;
  view: DataView;
}

export class BackFill {
  #save: ((isComplete: boolean) => void) | undefined;
  readonly #leading: QueueStore;
  readonly #following: QueueStore;
  readonly #needsTimes: boolean;
  /** The queues whose copies lack units. */
  readonly #behind = new Map<ConsumeQueue, ReadAhead | undefined>();
  #isComplete = true;
  /** Counts the calls of `add`, so that a flush can tell whether a queue began to lack units while it ran. */
  #setbacks = 0;
  /** Undefined before the start and after the stop. */
  #deps: FillDependencies | undefined;
  #isRunning = false;

  constructor(leading: QueueStore, following: QueueStore, needsTimes: boolean) {
    this.#leading = leading;
    this.#following = following;
    this.#needsTimes = needsTimes;
  }

  /**
   * From now on, `save` is told whenever the following backend becomes complete or incomplete. A start calls this only
   * after it has saved the first state itself. `save` may throw GantryError IO or DISK_FULL.
   */
  saveStateWith(save: (isComplete: boolean) => void): void {
    this.#save = save;
  }

  get progress(): FillProgress {
    let unitsLeft = 0;
    for (const { maxOffset, minOffset, copy } of this.#behind.keys()) {
      unitsLeft += maxOffset - Math.max(minOffset, copy!.maxOffset);
    }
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
    this.#following.doubtFrom(0);
    this.#isComplete = false;
    this.#setbacks++;
  }

  /** Empties the copy of a queue, and fills it again. */
  again(queue: ConsumeQueue): void {
    if (this.#isComplete) this.#save?.(false);
    this.add(queue);
    this.#following.clear(queue.copy!);
    if (this.#deps !== undefined) this.start(this.#deps);
  }

  /** Call this when units of a queue were removed. */
  changed(queue: ConsumeQueue): void {
    if (this.#behind.has(queue)) this.#behind.set(queue, undefined);
  }

  /**
   * Flushes the following backend. If that backend had all units when the flush began, it counts as complete
   * afterwards.
   */
  flush(done: Done): void {
    const levelAt = this.awaitsFlush ? this.#setbacks : -1;
    this.#following.flush((error) => {
      if (error !== undefined || levelAt !== this.#setbacks) return done(error);
      try {
        this.#save?.(true);
      } catch (failure) {
        return done(failure as GantryError);
      }
      this.#isComplete = true;
      this.#deps?.logger.info('the queues are complete in files and in RocksDB; either side may lead now');
      done(undefined);
    });
  }

  start(deps: FillDependencies): void {
    this.#deps = deps;
    if (!this.#isRunning) void this.#run(deps);
  }

  stop(): void {
    this.#deps = undefined;
  }

  async #run({ clock, logger, log, askCheckpoint }: FillDependencies): Promise<void> {
    this.#isRunning = true;
    const warnings = new RateLimitedWarning(clock, logger);
    const times = this.#needsTimes ? new StoreTimes(log) : undefined;
    const rest = (): Promise<void> => pause(clock, RETRY_MS);
    while (this.#deps !== undefined && !this.#isComplete) {
      try {
        await this.#copyAll(clock, logger, times);
        if (this.#deps !== undefined) askCheckpoint();
      } catch (error) {
        if (!(error instanceof GantryError)) throw error;
        if (this.#deps !== undefined) {
          warnings.warn('fill', `queues cannot be copied (${errorText(error)}); tried again`);
        }
      }
      await rest();
    }
    this.#isRunning = false;
  }

  async #copyAll(clock: Clock, logger: Logger, times: StoreTimes | undefined): Promise<void> {
    const slice = new TimeSlice(clock);
    let tellAt = Number.NEGATIVE_INFINITY;
    await this.#letWrite(slice);
    while (!this.isLevel) {
      let lowest = Number.POSITIVE_INFINITY;
      let mayGoOn = false;
      for (const queue of this.#behind.keys()) {
        if (slice.step()) await this.#letWrite(slice);
        if (this.#deps === undefined) return;
        if (clock.monotonic() >= tellAt) {
          tellAt = clock.monotonic() + PROGRESS_MS;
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

  async #letWrite(slice: TimeSlice): Promise<void> {
    await this.#following.backlog();
    do await slice.next();
    while (this.#deps !== undefined && this.#following.sweep());
  }

  /** Copies some units. If it stops at a record outside the window, it returns that record's physical offset. */
  #copy(queue: ConsumeQueue, times: StoreTimes | undefined): number | undefined {
    const copy = queue.copy!;
    const exists = this.#leading.find(queue.topic, queue.queueId) === queue;
    if (exists && copy.maxOffset < queue.minOffset) {
      this.#following.clear(copy);
      this.#following.beginAt(copy, queue.minOffset);
    }
    if (exists && copy.maxOffset < queue.maxOffset) {
      const { from, end, view } = this.#readAhead(queue, copy.maxOffset);
      for (let at = (copy.maxOffset - from) * CQ_UNIT_BYTES; copy.maxOffset < end; at += CQ_UNIT_BYTES) {
        const isMessage = isUnit(view, at) && unitSize(view, at) !== FILLER_SIZE;
        const time = isMessage && times !== undefined ? times.at(unitOffset(view, at)) : 0;
        if (time === undefined) return unitOffset(view, at);
        const { maxPhysicalEnd, maxOffset } = copy;
        // `put` skips a unit below `maxPhysicalEnd` as a repeat. Every unit must be copied, even one that damage has
        // put out of order.
        copy.maxPhysicalEnd = 0;
        if (isMessage) {
          this.#following.put(copy, unitOffset(view, at), unitSize(view, at), peekI64(view, at + 12), maxOffset, time);
        } else {
          this.#following.put(copy, 0, FILLER_SIZE, 0, maxOffset, time);
          copy.maxPhysicalEnd = maxPhysicalEnd;
        }
      }
    }
    if (!exists || copy.maxOffset >= queue.maxOffset) this.#behind.delete(queue);
    return undefined;
  }

  #readAhead(queue: ConsumeQueue, from: number): ReadAhead {
    const known = this.#behind.get(queue);
    if (known !== undefined && from < known.end) return known;
    const count = Math.min(queue.maxOffset - from, MAX_READ_UNITS, Math.ceil(ALL_READ_UNITS / this.#behind.size));
    const bytes = new Uint8Array(count * CQ_UNIT_BYTES);
    // This takes two reads if the units are partly on disk and partly in the tail.
    for (let got = 0; got < count;) {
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

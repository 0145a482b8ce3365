// Tells retention which messages the timer still needs: those in the wheel, and those not read yet. They are kept even
// while the timer is switched off, since a later start may switch it on again.

import { type Clock, errorText, type RateLimitedWarning, sumBy, TimeSlice } from '../../../common/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { type Removal, type TimerLog, TimerUnit } from '../../../store/index.ts';

/** The number of waiting messages in a file of the CommitLog is counted again only after this time. */
const COUNT_MS = 60_000;

/** The progress of a timer that is running or switched off. */
export interface TimerProgress {
  readonly log: TimerLog;
  /** Messages of the queue before this offset are in the timer log. */
  readonly queueOffset: number;
  /**
   * Slots before this time, in ms since 1970, are done, with their deliveries on disk. Later ones may have to be
   * delivered again.
   */
  readonly doneMs: number;
}

/** Waiting messages in one file of the CommitLog. */
interface Count {
  readonly start: number;
  readonly end: number;
  readonly atMs: number;
  waiting: number;
  /** Units of the timer log before this position are counted; -1 if the log is unreadable. */
  position: number;
}

export class TimerRetention {
  readonly #progress: TimerProgress;
  readonly #clock: Clock;
  readonly #warnings: RateLimitedWarning;
  #last: Count | undefined;

  constructor(progress: TimerProgress, clock: Clock, warnings: RateLimitedWarning) {
    this.#progress = progress;
    this.#clock = clock;
    this.#warnings = warnings;
  }

  /**
   * Counts the waiting messages of a log file in advance, in time slices, so that `needed` can answer without blocking
   * the event loop.
   */
  async prepare({ start, end, forced }: Pick<Removal, 'start' | 'end' | 'forced'>): Promise<void> {
    if (this.#isFresh(start) && !forced) return;
    const count = this.#begin(start, end);
    try {
      const { log } = this.#progress;
      count.position = await log.scanInSlices(this.#fileBefore(start), this.#visit(count), new TimeSlice(this.#clock));
    } catch (error) {
      this.#failed(count, error);
    } finally {
      this.#progress.log.close();
    }
    this.#last = count;
  }

  /** Returns how many of the messages that retention wants to remove are still needed by the timer. */
  needed(removal: Removal): number {
    if (removal.soon !== undefined) return 0;
    const moves = removal.moves.filter(({ topic }) => topic === TIMER_TOPIC);
    const queued = sumBy(moves, ({ from, to }) => Math.max(0, to - Math.max(from, this.#progress.queueOffset)));
    const fresh = this.#isFresh(removal.start) ? this.#last : undefined;
    const count = fresh ?? this.#begin(removal.start, removal.end);
    this.#last = count;
    if (count.position >= 0) this.#countOn(count);
    return queued + count.waiting;
  }

  #isFresh(start: number): boolean {
    return this.#last?.start === start && this.#clock.now() - this.#last.atMs <= COUNT_MS;
  }

  #begin(start: number, end: number): Count {
    return { start, end, atMs: this.#clock.now(), waiting: 0, position: 0 };
  }

  #visit(count: Count): (position: number, unit: TimerUnit) => boolean {
    return (_position, { offset, slotTime }) => {
      if (offset >= count.start && offset < count.end && slotTime >= this.#progress.doneMs) count.waiting++;
      return offset < count.end;
    };
  }

  /** Adds units that the timer log has received since the last count. */
  #countOn(count: Count): void {
    const { log } = this.#progress;
    const unit = new TimerUnit();
    try {
      const from = count.position === 0 ? this.#fileBefore(count.start) : count.position;
      count.position = log.scanOn(from, this.#visit(count), unit);
    } catch (error) {
      this.#failed(count, error);
    } finally {
      log.close();
    }
  }

  #failed(count: Count, error: unknown): void {
    this.#warnings.warn('floor', `the timer log cannot be read (${errorText(error)}); nothing that it names may go`);
    count.waiting = Math.max(1, count.waiting);
    count.position = -1;
  }

  /** Returns the start of the first timer log file that may have units for CommitLog records at or after `offset`. */
  #fileBefore(offset: number): number {
    const { log } = this.#progress;
    const unit = new TimerUnit();
    let base = log.first;
    // Units are normally in the order of their records. A postponed unit is out of order, so if a file begins with such
    // a unit, the earlier files can't be skipped on that evidence.
    for (
      let at = base + log.fileSize;
      at < log.end && log.read(at, unit) && unit.offset <= offset;
      at += log.fileSize
    ) {
      if (!unit.isPostponed) base = at;
    }
    return base;
  }
}

// Finds the records of waiting timed messages by their place in the log, from the timer log. It reads no message,
// works in slices, and also serves a timer that is switched off.

import { type Clock, TimeSlice } from '../../../common/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { type MessageStore, QueueUnits, type TimerUnit } from '../../../store/index.ts';
import type { CopyMark } from './copy-mark.ts';
import type { DeliveredTimers } from './timer-retention.ts';

export class WaitingRecords {
  readonly #progress: DeliveredTimers;
  readonly #store: MessageStore;
  readonly #mark: CopyMark;
  readonly #clock: Clock;
  /** No unit of the timer log before `position` waits, as long as neither the progress nor the mark goes back. */
  #skipped = { position: 0, doneMs: 0, below: 0 };

  constructor(progress: DeliveredTimers, store: MessageStore, mark: CopyMark, clock: Clock) {
    this.#progress = progress;
    this.#store = store;
    this.#mark = mark;
    this.#clock = clock;
  }

  /**
   * Returns the physical offset of the first record that the timer needs and that is not kept aside, or Infinity.
   * @throws GantryError IO
   */
  async first(): Promise<number> {
    const below = Math.max(this.#mark.releasedBelow, this.#store.older.minimum);
    const unread = await this.#firstUnread();
    return Math.min(unread, await this.#firstInWheel(below));
  }

  /** Returns the physical offset of the first record that the timer has not read yet, or Infinity. */
  async #firstUnread(): Promise<number> {
    const store = this.#store;
    const offset = Math.max(this.#progress.queueOffset, store.older.wholeFrom(TIMER_TOPIC, 0));
    if (offset >= store.maxOffsetInQueue(TIMER_TOPIC, 0)) return Infinity;
    const units = new QueueUnits();
    await store.cursor().units(TIMER_TOPIC, 0, offset, 1, units);
    return units.count === 1 ? units.positions[0]! : Infinity;
  }

  /** Visits the waiting records before the physical offset `end`. The unit is reused. @throws GantryError IO */
  async visitBefore(end: number, visit: (unit: TimerUnit) => void): Promise<void> {
    const { doneMs } = this.#progress;
    const below = Math.max(this.#mark.below, this.#store.older.firstPosition(TIMER_TOPIC));
    await this.#scanWheel(below, (unit) => {
      // A postponed message holds `doneMs` back, so its first unit stands for it.
      if (unit.offset >= below && unit.offset < end && unit.slotTime >= doneMs && !unit.isPostponed) visit(unit);
      return unit.offset < end;
    });
  }

  async #firstInWheel(below: number): Promise<number> {
    const { doneMs } = this.#progress;
    let first = Infinity;
    const position = await this.#scanWheel(below, ({ offset, slotTime }) => {
      if (offset >= below && slotTime >= doneMs) first = offset;
      return first === Infinity;
    });
    this.#skipped = { position, doneMs, below };
    return first;
  }

  async #scanWheel(below: number, visit: (unit: TimerUnit) => boolean): Promise<number> {
    const { log, doneMs } = this.#progress;
    const skipped = this.#skipped;
    const from = doneMs >= skipped.doneMs && below >= skipped.below ? skipped.position : 0;
    try {
      return await log.scanOnInSlices(
        from,
        (_, unit) => visit(unit),
        new TimeSlice(this.#clock),
        () => {},
      );
    } finally {
      log.close();
    }
  }
}

// Counts the timed messages that wait in RocksDB, for each slot (tick of the timer) in which any are due. So the timer
// can sleep until the next such slot without asking the database.

import { firstReached, sumBy } from '../../../common/index.ts';
export interface RowSlot {
  count: number;
  /**
   * The ids of cancelled messages. row-rolling.ts may have stored such a message again just before the cancellation,
   * and that newer record must not get a new row in RocksDB, which would undo the cancellation.
   */
  recalled: Set<string> | undefined;
}

export class RowSlots {
  readonly #slots = new Map<number, RowSlot>();
  /** The keys of `#slots`, in ascending order. */
  readonly #times: number[] = [];

  find(slotMs: number): RowSlot | undefined {
    return this.#slots.get(slotMs);
  }

  /** Creates the slot if it is missing. */
  at(slotMs: number): RowSlot {
    let slot = this.#slots.get(slotMs);
    if (slot === undefined) {
      slot = { count: 0, recalled: undefined };
      this.#slots.set(slotMs, slot);
      this.#times.splice(firstFrom(this.#times, slotMs), 0, slotMs);
    }
    return slot;
  }

  /** Returns the first tick from `fromMs` on in which messages that wait in RocksDB are due, or Infinity. */
  next(fromMs: number): number {
    return this.#times[firstFrom(this.#times, fromMs)] ?? Number.POSITIVE_INFINITY;
  }

  countFrom(fromMs: number): number {
    return sumBy(this.#slots, ([slotMs, { count }]) => (slotMs >= fromMs ? count : 0));
  }

  forgetBefore(timeMs: number): void {
    for (const slotMs of this.#times.splice(0, firstFrom(this.#times, timeMs))) this.#slots.delete(slotMs);
  }
}

/** Returns the index of the first number that is at least `value`, in an ascending array. */
export function firstFrom(numbers: readonly number[], value: number): number {
  return firstReached(0, numbers.length, (i) => numbers[i]! >= value);
}

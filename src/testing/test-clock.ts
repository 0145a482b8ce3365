// This clock runs in real time and can be moved ahead. Timers that fall due when it is moved fire immediately.

import { type Clock, checkArgument, is, systemClock, type Timer } from '../common/index.ts';

/** A clock that can be advanced. FakeClock is such a clock too, but it stands still unless it is advanced. */
export interface MovableClock extends Clock {
  /**
   * Returns the ms until the next one-shot timer with a delay of at least `leastDelay` (default 0), or Infinity if
   * there is none.
   */
  nextMs(leastDelay?: number): number;
  /** Puts the clock ahead and runs what has fallen due. */
  advance(ms: number): void;
}

interface Pending {
  /** The monotonic time at which it is due. */
  at: number;
  readonly delay: number;
  /** It is 0 for a timer that fires once. */
  readonly interval: number;
  readonly fn: () => void;
}

/** The default clock of a test broker. It runs in real time, and `advance` moves it ahead. */
export class TestClock implements MovableClock {
  /** The clock is this many ms ahead of the real time. */
  #ahead = 0;
  readonly #pending = new Set<Pending>();
  /** The real timer for the next due event, and its time. */
  #alarm: Timer | undefined;
  #alarmAt = Number.POSITIVE_INFINITY;

  now(): number {
    // The real clock gives whole ms too.
    return systemClock.now() + Math.floor(this.#ahead);
  }

  monotonic(): number {
    return systemClock.monotonic() + this.#ahead;
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#add(delayMs, false, fn);
  }

  every(intervalMs: number, fn: () => void): Timer {
    return this.#add(intervalMs, true, fn);
  }

  soon(fn: () => void): void {
    systemClock.soon(checkArgument('fn', fn, is.function));
  }

  nextMs(leastDelay = 0): number {
    checkArgument('leastDelay', leastDelay, is.number());
    let next = Number.POSITIVE_INFINITY;
    for (const { at, delay, interval } of this.#pending) {
      if (interval === 0 && delay >= leastDelay) next = Math.min(next, at);
    }
    return Math.max(0, next - this.monotonic());
  }

  /** A repeating timer fires once, however often it was due. */
  advance(ms: number): void {
    this.#ahead += checkArgument('ms', ms, is.finite);
    this.#runDue();
  }

  #add(delayMs: number, repeats: boolean, fn: () => void): Timer {
    checkArgument('the delay', delayMs, is.number());
    checkArgument('fn', fn, is.function);
    const interval = repeats ? Math.max(1, delayMs) : 0;
    const pending: Pending = { at: this.monotonic() + Math.max(0, delayMs), delay: delayMs, interval, fn };
    this.#pending.add(pending);
    if (pending.at < this.#alarmAt) this.#setAlarm(pending.at);
    return { cancel: () => void this.#pending.delete(pending) };
  }

  #runDue(): void {
    const now = this.monotonic();
    const due = [...this.#pending].filter(({ at }) => at <= now).sort((a, b) => a.at - b.at);
    this.#alarmAt = Number.POSITIVE_INFINITY;
    try {
      for (const pending of due) {
        // An earlier timer's callback may have cancelled this timer.
        if (!this.#pending.has(pending)) continue;
        if (pending.interval === 0) this.#pending.delete(pending);
        else pending.at = now + pending.interval;
        pending.fn();
      }
    } finally {
      let next = Number.POSITIVE_INFINITY;
      for (const { at } of this.#pending) next = Math.min(next, at);
      this.#setAlarm(next);
    }
  }

  #setAlarm(at: number): void {
    this.#alarm?.cancel();
    this.#alarmAt = at;
    this.#alarm =
      at === Number.POSITIVE_INFINITY
        ? undefined
        : systemClock.after(Math.max(0, at - this.monotonic()), () => this.#runDue());
  }
}

// Stops a broker of a test cluster as SIGSTOP stops a process: its timers don't fire, but time keeps passing.

import { type Clock, systemClock, type Timer } from '../common/index.ts';

export class Standstill {
  /** Holds what has fallen due during the standstill. It is undefined while the broker runs. */
  #due: Set<() => void> | undefined;

  get isOn(): boolean {
    return this.#due !== undefined;
  }

  begin(): void {
    this.#due ??= new Set();
  }

  /** Overdue timers fire in the next loop turn. A repeating timer fires once, however often it was due. */
  end(): void {
    const due = this.#due ?? [];
    this.#due = undefined;
    for (const run of due) systemClock.soon(run);
  }

  /** Returns a clock whose timers wait for the end of a standstill. */
  clockOver(clock: Clock): Clock {
    return {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      after: (ms, fn) => this.#timer(fn, (run) => clock.after(ms, run)),
      every: (ms, fn) => this.#timer(fn, (run) => clock.every(ms, run)),
      soon: (fn) => void this.#timer(fn, (run) => void clock.soon(run)),
    };
  }

  #timer(fn: () => void, start: (run: () => void) => Timer | undefined): Timer {
    let isCancelled = false;
    const run = (): void => {
      if (this.#due !== undefined) this.#due.add(run);
      else if (!isCancelled) fn();
    };
    const timer = start(run);
    return {
      cancel: () => {
        isCancelled = true;
        timer?.cancel();
      },
    };
  }
}

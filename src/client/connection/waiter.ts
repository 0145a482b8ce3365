// Offers sleeps that can be ended early, so that a consumer can close immediately, even while its loops are pausing
// between two tries.

import type { Clock, Timer } from '../../common/index.ts';

export class Waiter {
  readonly #clock: Clock;
  readonly #wakers = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of waits in progress. */
  get size(): number {
    return this.#wakers.size;
  }

  /** Resolves after `ms`, or as soon as `wakeAll` is called or `until` has ended. */
  sleep(ms: number, until?: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const wake = (): void => {
        timer?.cancel();
        this.#wakers.delete(wake);
        resolve();
      };
      this.#wakers.add(wake);
      timer = this.#clock.after(ms, wake);
      until?.then(wake, wake);
    });
  }

  /** Ends all sleeps in progress. */
  wakeAll(): void {
    for (const wake of [...this.#wakers]) wake();
  }

  /** Returns the result of `work`, or undefined if `wakeAll` is called first. */
  orWoken<T>(work: Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      const wake = (): void => {
        this.#wakers.delete(wake);
        resolve(undefined);
      };
      this.#wakers.add(wake);
      work.then(resolve, reject).finally(() => this.#wakers.delete(wake));
    });
  }
}

/** Returns whether `work` ends within `ms`, whether it succeeds or fails. */
export function endsWithin(clock: Clock, ms: number, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, () => resolve(false));
    const ended = (): void => {
      timer.cancel();
      resolve(true);
    };
    work.then(ended, ended);
  });
}

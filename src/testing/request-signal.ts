// Wakes a test's wait when a broker gets a request, since that may have changed what the test waits for.

import { systemClock } from '../common/index.ts';

export class RequestSignal {
  readonly #waiting = new Set<() => void>();

  /** The brokers call this for each request. */
  readonly tell = (): void => {
    for (const tell of this.#waiting) tell();
  };

  /** Resolves a moment after the next request, or after `ms`. */
  next(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        timer.cancel();
        this.#waiting.delete(tell);
        resolve();
      };
      const tell = (): void => systemClock.soon(done);
      const timer = systemClock.after(ms, done);
      this.#waiting.add(tell);
    });
  }
}

// Limits a rate with a token bucket.

import type { Clock } from '../common/index.ts';

export class RateLimit {
  readonly #clock: Clock;
  readonly #perSecond: number;
  readonly #burst: number;
  #left: number;
  #countedAt: number;

  /** A rate of 0 or less means no limit. */
  constructor(clock: Clock, perSecond: number, burst: number = perSecond) {
    this.#clock = clock;
    this.#perSecond = perSecond;
    this.#burst = burst;
    this.#left = burst;
    this.#countedAt = clock.monotonic();
  }

  /** Counts one event and returns true, or returns false if the event would exceed the rate. */
  allows(): boolean {
    if (this.#perSecond <= 0) return true;
    const now = this.#clock.monotonic();
    this.#left = Math.min(this.#burst, this.#left + ((now - this.#countedAt) / 1000) * this.#perSecond);
    this.#countedAt = now;
    if (this.#left < 1) return false;
    this.#left--;
    return true;
  }
}

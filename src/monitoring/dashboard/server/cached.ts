// Caches a costly value, which all users share.

import type { Clock } from '../../../common/index.ts';

/**
 * A value is kept for this multiple of the time that it took to make, so only a small, fixed share of all time is spent
 * on making it.
 */
const KEEP_FACTOR = 400;
const MAX_KEEP_MS = 10_000;

export class Cached<T> {
  readonly #clock: Clock;
  readonly #make: () => Promise<T>;
  readonly #maxKeepMs: number;
  #entry: { value: Promise<T>; until: number } | undefined;

  constructor(clock: Clock, make: () => Promise<T>, maxKeepMs: number = MAX_KEEP_MS) {
    this.#maxKeepMs = maxKeepMs;
    this.#clock = clock;
    this.#make = make;
  }

  get(): Promise<T> {
    const start = this.#clock.monotonic();
    if (this.#entry !== undefined && start < this.#entry.until) return this.#entry.value;
    const value = this.#make().finally(() => {
      const end = this.#clock.monotonic();
      entry.until = end + Math.min(this.#maxKeepMs, KEEP_FACTOR * (end - start));
    });
    const entry = { value, until: Number.POSITIVE_INFINITY };
    this.#entry = entry;
    return value;
  }

  forget(): void {
    this.#entry = undefined;
  }
}

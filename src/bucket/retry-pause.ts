import { BackOff, type Clock } from '../common/index.ts';

/** Work that has read this much in vain waits before its next attempt. */
export const MIN_COSTLY_BYTES: number = 256 * 1024;

/** Doubles the pause after each failure of work that downloads objects, since every attempt is billed. */
export class RetryPause {
  readonly #clock: Clock;
  readonly #backOff = new BackOff({ firstMs: 10_000, maxMs: 3_600_000 });
  #endsAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isOver(): boolean {
    return this.#clock.monotonic() >= this.#endsAtMs;
  }

  failed(): void {
    this.#endsAtMs = this.#clock.monotonic() + this.#backOff.failed();
  }

  succeeded(): void {
    this.#backOff.succeeded();
    this.#endsAtMs = Number.NEGATIVE_INFINITY;
  }
}

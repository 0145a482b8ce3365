// Diagnosis never waits for the part that it examines. A snapshot reads messages for their ages, and the disk or the
// bucket may hang. So all snapshots together spend only a part of the time waiting for each, and what they can't learn in
// that time is unknown. A read that was given up goes on, and may serve the next snapshot from a cache.

import { type Clock, within } from '../../../common/index.ts';

/**
 * In each period, reads are waited for this long. A snapshot can meet two periods, for the disk and for the bucket. With
 * the wait for retries (waiting-retries.ts), that makes at most 1.65 s.
 */
const PERIOD_MS = 2000;
const WAIT_MS = 350;
/** While this many reads have not ended, no other begins. */
const MAX_READS = 64;

export class Patience {
  readonly #clock: Clock;
  #periodEndMs = Number.NEGATIVE_INFINITY;
  #waitedMs = 0;
  /** Reads may overlap, so time before this moment is not counted again. */
  #countedToMs = 0;
  #openReads = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns undefined if `read` fails, takes too long, or is not begun because the budget is spent. */
  async learn<T>(read: () => Promise<T>): Promise<T | undefined> {
    const startMs = this.#clock.monotonic();
    if (startMs >= this.#periodEndMs) this.#beginPeriod(startMs);
    const budgetMs = WAIT_MS - this.#waitedMs;
    if (budgetMs <= 0 || this.#openReads >= MAX_READS) return undefined;
    const result = await within(this.#clock, budgetMs, this.#beginRead(read), undefined);
    this.#countWaitSince(startMs);
    return result;
  }

  #beginPeriod(nowMs: number): void {
    this.#periodEndMs = nowMs + PERIOD_MS;
    this.#waitedMs = 0;
  }

  /** A read counts as open until it ends, even if nobody waits for it any more. */
  #beginRead<T>(read: () => Promise<T>): Promise<T | undefined> {
    const reading = read().catch(() => undefined);
    this.#openReads++;
    void reading.then(() => this.#openReads--);
    return reading;
  }

  #countWaitSince(startMs: number): void {
    const nowMs = this.#clock.monotonic();
    this.#waitedMs += nowMs - Math.max(startMs, this.#countedToMs);
    this.#countedToMs = nowMs;
  }
}

// Keeps a consumer from starving its own leases, which are renewed only while the event loop turns. It lets the loop
// turn between handlers that compute, and allows fewer handlers after they have together blocked it for long.

import type { Clock, Timer } from '../../common/index.ts';

/** After handlers have been started for this long, timers and sockets get a turn. */
const SLICE_MS = 20;
/** While starts block the loop for this long, a second message would only wait, and is left to other members. */
const SLOW_START_MS = 500;
const TICK_MS = 250;
/** The loop may stand still for this part of a lease. A renewal is due after a third. */
const LAG_SHARE = 1 / 6;
const MIN_LAG_MS = 2000;

export class Pace {
  /** How many handlers may run now. */
  limit: number;
  isStartSlow = false;
  readonly #clock: Clock;
  readonly #concurrency: number;
  readonly #leaseMs: number;
  readonly #resume: () => void;
  #sliceBeganAt: number | undefined;
  #ticker: Timer | undefined;
  #tickedAt = 0;
  #calmSince = 0;
  #running = 0;
  /** The most handlers that have run at once since the last tick. */
  #peak = 0;

  /** `resume` is called when more handlers may start. */
  constructor(clock: Clock, concurrency: number, leaseMs: number, resume: () => void) {
    this.#clock = clock;
    this.#concurrency = concurrency;
    this.#leaseMs = leaseMs;
    this.#resume = resume;
    this.limit = concurrency;
  }

  mayStart(): boolean {
    if (this.#running >= this.limit) return false;
    const now = this.#clock.monotonic();
    if (this.#sliceBeganAt !== undefined) return now - this.#sliceBeganAt < SLICE_MS;
    this.#sliceBeganAt = now;
    // Timers and sockets surely have their turn only between two immediates.
    this.#clock.soon(() => this.#clock.soon(this.#endSlice));
    return true;
  }

  began(): void {
    this.#peak = Math.max(this.#peak, ++this.#running);
    if (this.#ticker !== undefined) return;
    this.#tickedAt = this.#clock.monotonic();
    this.#ticker = this.#clock.every(TICK_MS, () => this.#tick());
  }

  /** Each handler that has run without a lag allows one more. */
  ended(beganAt: number): void {
    this.#running--;
    if (this.limit < this.#concurrency && beganAt >= this.#calmSince) this.limit++;
  }

  stop(): void {
    this.#ticker?.cancel();
    this.#ticker = undefined;
  }

  readonly #endSlice = (): void => {
    const spentMs = this.#clock.monotonic() - this.#sliceBeganAt!;
    this.#sliceBeganAt = undefined;
    this.isStartSlow = spentMs >= SLOW_START_MS;
    if (spentMs >= SLICE_MS) this.#resume();
  };

  #tick(): void {
    const now = this.#clock.monotonic();
    const excess = (now - this.#tickedAt) / Math.max(MIN_LAG_MS, this.#leaseMs * LAG_SHARE);
    this.#tickedAt = now;
    if (excess > 1) {
      this.limit = Math.max(1, Math.floor(this.#peak / excess));
      this.#calmSince = now;
    } else if (this.limit < this.#concurrency && now - this.#calmSince >= this.#leaseMs) {
      this.limit = Math.min(this.#concurrency, 2 * this.limit);
      this.#calmSince = now;
      this.#resume();
    }
    this.#peak = this.#running;
    if (this.#running === 0) this.stop();
  }
}

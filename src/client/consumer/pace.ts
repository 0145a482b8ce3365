// Keeps handlers that use much CPU time from blocking the event loop, because leases are renewed only while the loop
// runs. If handlers compute as they start, the loop gets a turn between their starts. Handlers that compute after an
// `await` can resume one after the other without such a turn. If they together block the loop for long, the number of
// running handlers is limited. Such a limit would not help against a single handler that blocks. Node does not say
// whose code has blocked the loop, so a block is attributed to the handlers that end with it or soon after it. The
// others were waiting.
//
// If several handlers together block the loop after an `await`, for a sixth of the lease (at least 2 s), the Worker
// warns, and runs fewer handlers at once. The full `concurrency` returns after 3 s without a block, or after at most
// one lease.

import { type Clock, durationText, type Timer } from '../../common/index.ts';

/** After handlers have been started for this long, timers and sockets get a turn. */
const SLICE_MS = 20;
/**
 * While the start of a handler blocks the loop for this long, no second message is fetched. It would only wait, so it
 * is left to other members.
 */
const SLOW_START_MS = 500;
const TICK_MS = 250;
/** The event loop may be blocked for this fraction of a lease. A renewal is due after a third of the lease. */
const LAG_SHARE = 1 / 6;
const MIN_LAG_MS = 2000;
/** The limit on running handlers ends when the event loop has missed no tick for at least this long. */
const MIN_CALM_MS = 3000;
/** A block is attributed to the handlers that end within this time. */
const ATTRIBUTION_MS = 3000;

/** A long block of the loop that has not yet been attributed to two handlers. */
interface Block {
  readonly endedAt: number;
  readonly ms: number;
  readonly running: number;
  /** How long the youngest handler had run when the block began. */
  readonly waitedMs: number;
  ended: number;
}

export class Pace {
  /** How many handlers may run now. */
  limit: number;
  isStartSlow = false;
  readonly #clock: Clock;
  readonly #concurrency: number;
  readonly #leaseMs: number;
  readonly #resume: () => void;
  readonly #warn: (text: string) => void;
  #sliceBeganAt: number | undefined;
  #ticker: Timer | undefined;
  #tickedAt = 0;
  #startedAt = 0;
  #limitedAt = 0;
  #missedTickAt = 0;
  #calmMs = MIN_CALM_MS;
  #block: Block | undefined;
  #running = 0;
  /**
   * Since the last tick: the most handlers that have run at once, those that have ended, and the time spent in starting
   * handlers.
   */
  #peak = 0;
  #ended = 0;
  #startsMs = 0;

  /** `resume` is called when more handlers may start. */
  constructor(clock: Clock, concurrency: number, leaseMs: number, resume: () => void, warn: (text: string) => void) {
    this.#clock = clock;
    this.#concurrency = concurrency;
    this.#leaseMs = leaseMs;
    this.#resume = resume;
    this.#warn = warn;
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

  /** Is called when a handler has returned or reached its first `await`. */
  began(beganAt: number): void {
    this.#peak = Math.max(this.#peak, ++this.#running);
    this.#startedAt = beganAt;
    this.#startsMs += this.#clock.monotonic() - beganAt;
    if (this.#ticker !== undefined) return;
    this.#tickedAt = beganAt;
    this.#ticker = this.#clock.every(TICK_MS, () => this.#tick());
  }

  /**
   * Is called when a handler has ended. If the event loop was not blocked meanwhile, the limit on running handlers
   * rises by one.
   */
  ended(beganAt: number): void {
    this.#running--;
    if (this.#isLimited && beganAt >= this.#limitedAt) this.limit++;
    this.#ended++;
    const block = this.#block;
    if (block !== undefined && beganAt < block.endedAt && ++block.ended > 1) this.#lowerLimit(block);
  }

  stop(): void {
    this.#ticker?.cancel();
    this.#ticker = undefined;
  }

  get #isLimited(): boolean {
    return this.limit < this.#concurrency;
  }

  get #maxBlockMs(): number {
    return Math.max(MIN_LAG_MS, this.#leaseMs * LAG_SHARE);
  }

  readonly #endSlice = (): void => {
    const spentMs = this.#clock.monotonic() - this.#sliceBeganAt!;
    this.#sliceBeganAt = undefined;
    this.isStartSlow = spentMs >= SLOW_START_MS;
    if (spentMs >= SLICE_MS) this.#resume();
  };

  #tick(): void {
    const now = this.#clock.monotonic();
    const blockedMs = now - this.#tickedAt - this.#startsMs;
    if (blockedMs >= 2 * TICK_MS) this.#missedTickAt = now;
    if (this.#block !== undefined && now - this.#block.endedAt > ATTRIBUTION_MS) this.#block = undefined;
    if (blockedMs > this.#maxBlockMs && this.#peak > 1) {
      const waitedMs = this.#tickedAt - this.#startedAt;
      this.#block = { endedAt: now, ms: blockedMs, running: this.#peak, waitedMs, ended: this.#ended };
      if (this.#ended > 1) this.#lowerLimit(this.#block);
    } else if (this.#isLimited && now - this.#missedTickAt >= this.#calmMs) {
      this.limit = this.#concurrency;
      this.#resume();
    }
    this.#tickedAt = now;
    this.#peak = this.#running;
    this.#ended = 0;
    this.#startsMs = 0;
    if (this.#running === 0 && !this.#isLimited) this.stop();
  }

  #lowerLimit({ endedAt, ms, running, waitedMs }: Block): void {
    const limit = Math.max(1, Math.floor((running * this.#maxBlockMs) / ms));
    if (!this.#isLimited) {
      this.#warn(
        `the event loop was blocked for ${durationText(ms)} while ${running} handlers ran, so the concurrency ` +
          `is lowered from ${this.#concurrency} to ${limit} until they stop blocking it; move computation to a worker thread`,
      );
    }
    this.limit = limit;
    this.#limitedAt = endedAt;
    this.#block = undefined;
    // Handlers that first wait and then compute must get as far as their computation before an unblocked event loop
    // shows that they are harmless.
    this.#calmMs = Math.min(this.#leaseMs, Math.max(MIN_CALM_MS, 2 * waitedMs));
  }
}

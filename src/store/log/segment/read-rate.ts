// Chooses how fast old messages may be read while producers send. The rate follows what the reads cost the sends:
//
//   in each window    the readers had to wait for the rate, and sends were as quick as without them  ─► it rises by half
//                     sends waited much longer than without readers                                  ─► it is halved
//
// It never falls below the least rate, nor below one and a half times that of the sends, so that a group that is behind
// gains on the producers.

const WINDOW_MS = 50;
const RISE = 1.5;
const FALL = 0.5;
const CATCH_UP_FACTOR = 1.5;
/** Sends count as delayed if their longest wait is above this multiple of the usual one, plus TOLERATED_MS. */
const TOLERATED_FACTOR = 2;
const TOLERATED_MS = 4;
/** The newest window without reads has this weight in the usual wait. */
const WEIGHT = 1 / 8;

export class ReadRate {
  /** The current limit. With 0 there is none. */
  bytesPerMs: number;
  readonly #least: number;
  readonly #adapts: boolean;
  /** The mean of the longest waits of sends, over the windows in which nothing was read. */
  #usualWaitMs = 0;
  #beganAt = Number.NEGATIVE_INFINITY;
  #sentBytes = 0;
  #longestWaitMs = 0;
  #isRead = false;
  #isLimited = false;

  constructor(bytesPerSecond: number, adapts: boolean) {
    this.#least = bytesPerSecond / 1000;
    this.bytesPerMs = this.#least;
    this.#adapts = adapts && bytesPerSecond > 0;
  }

  /** Notes a read beside sends, and whether it has to wait for the rate. */
  noteRead(waits: boolean): void {
    this.#isRead = true;
    this.#isLimited ||= waits;
  }

  /** Notes how long sends have waited for a write or a sync. */
  noteWait(ms: number): void {
    if (ms > this.#longestWaitMs) this.#longestWaitMs = ms;
  }

  /** Notes a write of sends. This also ends a window. */
  noteSent(bytes: number, now: number): void {
    this.#sentBytes += bytes;
    const ms = now - this.#beganAt;
    if (ms < WINDOW_MS || !this.#adapts) return;
    this.bytesPerMs = Math.max(this.#least, (CATCH_UP_FACTOR * this.#sentBytes) / ms, this.bytesPerMs * this.#factor());
    if (!this.#isRead) this.#usualWaitMs += WEIGHT * (this.#longestWaitMs - this.#usualWaitMs);
    this.#beganAt = now;
    this.#sentBytes = 0;
    this.#longestWaitMs = 0;
    this.#isRead = false;
    this.#isLimited = false;
  }

  #factor(): number {
    if (!this.#isRead) return 1;
    if (this.#longestWaitMs > TOLERATED_FACTOR * this.#usualWaitMs + TOLERATED_MS) return FALL;
    return this.#isLimited ? RISE : 1;
  }
}

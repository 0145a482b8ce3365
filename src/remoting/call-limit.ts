// Limits how many requests of a server or a client await their answers at the same time. RocketMQ uses a semaphore for
// this.

import { type Clock, GantryError, type Timer } from '../common/index.ts';
import type { ResponseCallback } from './types.ts';

/** Sends a request with the time-out `timeoutMs`, and calls `done` exactly once. */
type Send = (timeoutMs: number, done: ResponseCallback) => void;

export class CallLimit {
  readonly #clock: Clock;
  readonly #max: number;
  /** The requests that wait to be sent, the oldest first. A request that times out is removed. */
  readonly #waiting = new Set<{ readonly begin: () => void; readonly timer: Timer }>();
  #open = 0;
  #isAdmitting = false;

  constructor(clock: Clock, max: number) {
    this.#clock = clock;
    this.#max = max;
  }

  /**
   * Sends a request immediately if the limit allows it, and otherwise when an open request has ended. The wait counts
   * towards `timeoutMs`.
   */
  run(code: number, timeoutMs: number, done: ResponseCallback, send: Send): void {
    const deadline = this.#clock.monotonic() + timeoutMs;
    const begin = (): void => {
      this.#open++;
      send(deadline - this.#clock.monotonic(), (error, response) => {
        this.#open--;
        this.#admit();
        done(error, response);
      });
    };
    if (this.#open < this.#max) return begin();
    const timer = this.#clock.after(timeoutMs, () => {
      this.#waiting.delete(waiter);
      const text = `request ${code} was not sent within ${Math.round(timeoutMs)} ms: ${this.#max} others await their answers`;
      done(new GantryError('REMOTING_TIMEOUT', text), undefined);
    });
    const waiter = { begin, timer };
    this.#waiting.add(waiter);
  }

  /**
   * Sends waiting requests while there is room. A request on a closed connection fails immediately, and so calls this
   * method again. `#isAdmitting` prevents that recursion.
   */
  #admit(): void {
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    try {
      for (const waiter of this.#waiting) {
        if (this.#open >= this.#max) return;
        this.#waiting.delete(waiter);
        waiter.timer.cancel();
        waiter.begin();
      }
    } finally {
      this.#isAdmitting = false;
    }
  }
}

// Limits the rate of one of the timer's tasks, in messages per second.

import type { TimerState } from './timer-state.ts';

/**
 * The size of a burst, in ms: a rate-limited task of the timer may handle as many messages as its rate allows in this
 * time, before it has to pause.
 */
const BURST_MS = 100;

export class Pace {
  readonly #state: TimerState;
  readonly #stepMs: number;
  #dueMs = 0;

  constructor(state: TimerState, perSecond: number) {
    this.#state = state;
    this.#stepMs = 1000 / Math.max(1, perSecond);
  }

  /** Returns how many messages may be handled without a pause. */
  get burst(): number {
    return Math.ceil(BURST_MS / this.#stepMs);
  }

  /** Counts handled messages, and pauses if the rate has been exceeded. */
  async after(count: number): Promise<void> {
    const now = this.#state.clock.monotonic();
    this.#dueMs = Math.max(this.#dueMs, now) + count * this.#stepMs;
    if (this.#dueMs - now >= BURST_MS) await this.#state.pause(this.#dueMs - now);
  }
}

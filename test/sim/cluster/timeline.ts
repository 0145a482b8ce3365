// One order of events for several machines. Time jumps from each event to the next.

import { type Clock, type Random, SeededRandom, type Timer } from '../../../src/common/index.ts';

/** What a turn of the event loop takes. */
const TURN_MS = 0.3;

export class Timeline {
  readonly random: Random;
  now = 1;
  /** Latest first. */
  readonly #events: Array<{ at: number; run: () => void }> = [];
  #failure: { error: unknown } | undefined;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  at(at: number, run: () => void): void {
    let i = this.#events.length;
    while (i > 0 && this.#events[i - 1]!.at <= at) i--;
    this.#events.splice(i, 0, { at, run });
  }

  /** Makes the running `until` throw. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  async until(condition: () => boolean, what: string, limitMs = 60_000): Promise<void> {
    const deadline = this.now + limitMs;
    for (;;) {
      // This lets all promises settle.
      await new Promise((resolve) => process.nextTick(resolve));
      if (this.#failure !== undefined) throw this.#failure.error;
      if (condition()) return;
      const event = this.#events.pop();
      if (event === undefined || event.at > deadline) throw new Error(`this never happens: ${what}`);
      this.now = event.at;
      event.run();
    }
  }

  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const end = (): void => {
      isSettled = true;
    };
    promise.then(end, end);
    await this.until(() => isSettled, 'a promise settles');
    return await promise;
  }

  pass(ms: number): Promise<void> {
    return this.settle(new Promise((resolve) => this.at(this.now + ms, resolve)));
  }
}

/** One process, with its clock. Its events wait while it is frozen, and are dropped once it has ended. */
export class Life implements Clock {
  hasEnded = false;
  /** Error of the wall clock, in ms. */
  skew = 0;
  readonly #time: Timeline;
  readonly #isDown: () => boolean;
  #frozen: Array<() => void> | undefined;

  /** `isDown`: whether the power has gone. Whatever the process does then is of no interest. */
  constructor(time: Timeline, isDown: () => boolean = () => false) {
    this.#time = time;
    this.#isDown = isDown;
  }

  get isAlive(): boolean {
    return !this.hasEnded && !this.#isDown();
  }

  get isFrozen(): boolean {
    return this.#frozen !== undefined;
  }

  now(): number {
    return 1_700_000_000_000 + Math.floor(this.#time.now) + this.skew;
  }

  monotonic(): number {
    return this.#time.now;
  }

  after(ms: number, fn: () => void): Timer {
    let due = fn;
    this.#time.at(this.#time.now + ms, () => this.run(() => due()));
    return {
      cancel: () => {
        due = () => {};
      },
    };
  }

  every(ms: number, fn: () => void): Timer {
    const again = (): void => {
      timer = this.after(ms, again);
      fn();
    };
    let timer = this.after(ms, again);
    return { cancel: () => timer.cancel() };
  }

  soon(fn: () => void): void {
    this.after(TURN_MS, fn);
  }

  run(fn: () => void): void {
    try {
      if (this.#frozen !== undefined) this.#frozen.push(fn);
      else if (this.isAlive) fn();
    } catch (error) {
      if (this.isAlive) throw error;
    }
  }

  /** As SIGSTOP, with SIGCONT after `ms`. */
  freeze(ms: number): void {
    if (this.#frozen !== undefined) return;
    const waiting: Array<() => void> = [];
    this.#frozen = waiting;
    this.#time.at(this.#time.now + ms, () => {
      this.#frozen = undefined;
      for (const fn of waiting) this.run(fn);
    });
  }
}

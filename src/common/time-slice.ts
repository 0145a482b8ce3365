// Divides long work into slices of time, between which the event loop serves everybody else. Every loop over topics,
// queues, groups, clients or waiting requests uses it, since nothing else bounds their number.
//
//   const slice = new TimeSlice(clock);
//   for (const item of items) {
//     work(item);
//     if (slice.step()) await slice.next();
//   }

import type { Clock } from './clock.ts';
import { nextTurn } from './wait.ts';

const SLICE_MS = 2;
/** A slice also ends after this many steps, so that work is divided under a test's clock, which stands still. */
const MAX_STEPS = 2000;
/** `InTurns` does not time its first steps. Otherwise a pause of the process would divide even the shortest work. */
const UNTIMED_STEPS = 5;

export class TimeSlice {
  readonly #clock: Pick<Clock, 'monotonic' | 'soon'>;
  readonly #maxSteps: number;
  #endMs = 0;
  #stepsLeft = 0;
  #next: Promise<void> | undefined;

  /** Begins the first slice. Work whose steps leave much to do for the end of the turn passes a lower `maxSteps`. */
  constructor(clock: Pick<Clock, 'monotonic' | 'soon'>, maxSteps: number = MAX_STEPS) {
    this.#clock = clock;
    this.#maxSteps = maxSteps;
    this.begin();
  }

  /** Counts steps of the work. Returns true if the slice is used up. */
  step(count = 1): boolean {
    this.#stepsLeft -= count;
    return this.#stepsLeft <= 0 || this.#clock.monotonic() >= this.#endMs;
  }

  /**
   * Lets other work run, and then begins the next slice. Tables may have changed when it resolves. Concurrent parts of one
   * piece of work share that slice.
   */
  next(): Promise<void> {
    this.#next ??= nextTurn(this.#clock).then(() => {
      this.#next = undefined;
      this.begin();
    });
    return this.#next;
  }

  /** Begins the next slice now, for work that has waited in another way. */
  begin(): void {
    this.#endMs = this.#clock.monotonic() + SLICE_MS;
    this.#stepsLeft = this.#maxSteps;
  }
}

/**
 * Runs several pieces of work one after the other, step by step. Short work is finished immediately. During long work,
 * other code runs in between, so tables may change from one step to the next.
 */
export class InTurns {
  readonly #clock: Pick<Clock, 'monotonic' | 'soon'>;
  #works: Array<Iterator<unknown, void>> = [];

  constructor(clock: Pick<Clock, 'monotonic' | 'soon'>) {
    this.#clock = clock;
  }

  /** Whether there is unfinished work. */
  get isBusy(): boolean {
    return this.#works.length > 0;
  }

  /** Adds work to the end of the queue. Each step must be fast. */
  run(work: Iterator<unknown, void>): void {
    if (this.#works.push(work) === 1) this.#go(UNTIMED_STEPS);
  }

  /** Drops unfinished work. */
  stop(): void {
    this.#works = [];
  }

  #go(untimedSteps: number): void {
    const works = this.#works;
    const slice = new TimeSlice(this.#clock);
    for (let steps = 1; works.length > 0; steps++) {
      if (works[0]!.next().done === true) works.shift();
      else if (slice.step() && steps > untimedSteps) {
        this.#clock.soon(() => {
          if (works === this.#works) this.#go(0);
        });
        return;
      }
    }
  }
}

// Waits by the clock that is passed in.

import type { Clock, Timer } from './clock.ts';

export function pause(clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve) => clock.after(ms, resolve));
}

export interface WaitOptions {
  readonly limitMs: number;
  /** The time between two checks of the condition. */
  readonly everyMs: number;
  readonly isCancelled?: () => boolean;
}

/** Returns true as soon as `isMet` does, and false if the time is up or the wait is cancelled before that. */
export async function waitFor(
  clock: Clock,
  isMet: () => boolean | Promise<boolean>,
  { limitMs, everyMs, isCancelled }: WaitOptions,
): Promise<boolean> {
  const endMs = clock.monotonic() + limitMs;
  while (!(await isMet())) {
    if (isCancelled?.() || clock.monotonic() >= endMs) return false;
    await pause(clock, everyMs);
  }
  return true;
}

/** Settles like `work`, or resolves with `otherwise` after `limitMs`. The work goes on, and its outcome is then ignored. */
export async function within<T, U>(clock: Clock, limitMs: number, work: Promise<T>, otherwise: U): Promise<T | U> {
  let timer: Timer | undefined;
  const late = new Promise<U>((resolve) => {
    timer = clock.after(limitMs, () => resolve(otherwise));
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    timer?.cancel();
  }
}

/** Resolves after the input of this loop turn has been handled. */
export function nextTurn(clock: Pick<Clock, 'soon'>): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve));
}

/** Turns a call with a callback in Node's style into a promise. */
export function promised<T = void>(start: (done: (error?: Error, value?: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => start((error, value) => (error ? reject(error) : resolve(value as T))));
}

export class Waiter {
  readonly #clock: Clock;
  readonly #wakers = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of waits in progress. */
  get size(): number {
    return this.#wakers.size;
  }

  /** Resolves after `ms`, or as soon as `wakeAll` is called or `until` has ended. */
  sleep(ms: number, until?: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const wake = (): void => {
        timer?.cancel();
        this.#wakers.delete(wake);
        resolve();
      };
      this.#wakers.add(wake);
      timer = this.#clock.after(ms, wake);
      until?.then(wake, wake);
    });
  }

  /** Ends all sleeps in progress. */
  wakeAll(): void {
    for (const wake of [...this.#wakers]) wake();
  }
}

/** Returns whether `work` ends within `ms`, whether it succeeds or fails. */
export function endsWithin(clock: Clock, ms: number, work: Promise<unknown>): Promise<boolean> {
  const ended = (): boolean => true;
  return within(clock, ms, work.then(ended, ended), false);
}

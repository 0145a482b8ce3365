// Time is passed in, so that a test or a seed decides when things happen. Only `systemClock` touches the real one.

import { performance } from 'node:perf_hooks';
import nodeTimers from 'node:timers';
import { runInNewContext } from 'node:vm';
import { checkArgument, is } from './arguments.ts';

/** Stands for a timer that was started. After it has fired, `cancel` does nothing. */
export interface Timer {
  cancel(): void;
}

/** Gives the wall time and a monotonic time, and runs timers. All times are milliseconds. */
export interface Clock {
  /** Returns the milliseconds since the Unix epoch. */
  now(): number;
  /** Returns a monotonic time with a fraction; only differences mean something. */
  monotonic(): number;
  /** Runs `fn` once after `delayMs`. */
  after(delayMs: number, fn: () => void): Timer;
  /** Runs `fn` every `intervalMs` until cancelled. Neither this nor `after` keeps the process alive. */
  every(intervalMs: number, fn: () => void): Timer;
  /** Runs `fn` after the input of this loop turn has been handled. */
  soon(fn: () => void): void;
}

/** Returns the wall time, in whole ms, of a moment known by `monotonic()`. */
export function wallTimeOf(clock: Clock, monotonic: number): number {
  return Math.round(clock.now() - (clock.monotonic() - monotonic));
}

/**
 * Notes the present moment, and returns a function that gives its wall time. If the clock is set back later, that time
 * goes back with the clock, so that what happens afterwards still counts as later.
 */
export function noteMoment(clock: Clock): () => number {
  const wallMs = clock.now();
  const monotonic = clock.monotonic();
  // The two clocks are read one after the other, so small differences are no step.
  return () => {
    const shownMs = wallTimeOf(clock, monotonic);
    return shownMs < wallMs - MIN_STEP_MS ? shownMs : wallMs;
  };
}

const MIN_STEP_MS = 100;

/** Node's longest timer delay. With a longer one, a timer fires immediately and an interval fires continuously. */
const MAX_MS = 2 ** 31 - 1;

/** Returns a clock with the timers of `timers` and the wall time of `wall`. */
export function withWallTime(timers: Clock, wall: Clock): Clock {
  if (timers === wall) return wall;
  return {
    now: () => wall.now(),
    monotonic: () => timers.monotonic(),
    after: (delayMs, fn) => timers.after(delayMs, fn),
    every: (intervalMs, fn) => timers.every(intervalMs, fn),
    soon: (fn) => timers.soon(fn),
  };
}

// A test runner's fake timers replace the global functions, and would stop a broker or client in that process. So the
// real ones are taken from Node's modules, once. A faked Date has a property `clock`. In that case, a real Date is
// taken from a new realm.
const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = nodeTimers;
const realDate: DateConstructor = 'clock' in Date ? runInNewContext('Date') : Date;
const dateNow = realDate.now;

/** This clock uses Node's timers directly, so it supports delays only up to `MAX_MS`. */
const nodeClock: Clock = {
  now: () => dateNow(),
  monotonic: performance.now.bind(performance),
  after(delayMs, fn) {
    const handle = setTimeout(fn, delayMs);
    handle.unref();
    return { cancel: () => clearTimeout(handle) };
  },
  every(intervalMs, fn) {
    const handle = setInterval(fn, intervalMs);
    handle.unref();
    return { cancel: () => clearInterval(handle) };
  },
  soon: (fn) => {
    setImmediate(fn);
  },
};

export const systemClock: Clock = withLongTimers(nodeClock);

/** Returns a clock that also supports delays above `MAX_MS`. It splits them into several timers of `clock`. */
export function withLongTimers(clock: Clock): Clock {
  const after = (delayMs: number, fn: () => void): Timer => {
    if (!(delayMs > MAX_MS)) return clock.after(delayMs, fn);
    let timer = clock.after(MAX_MS, () => {
      timer = after(delayMs - MAX_MS, fn);
    });
    return { cancel: () => timer.cancel() };
  };
  const every = (intervalMs: number, fn: () => void): Timer => {
    if (!(intervalMs > MAX_MS)) return clock.every(intervalMs, fn);
    const again = (): Timer =>
      after(intervalMs, () => {
        timer = again();
        fn();
      });
    let timer = again();
    return { cancel: () => timer.cancel() };
  };
  return { ...clock, after, every };
}

const DELAY = { allowed: 'a number', passes: (value: unknown) => typeof value === 'number' };

interface Pending {
  at: number;
  readonly delay: number;
  order: number;
  interval: number;
  fn: () => void;
}

/**
 * This clock stands still until it is advanced. Callbacks of `soon` run at the next real loop turn. With the option
 * `manual`, they wait for a call of `runSoon` instead, so that a simulation can decide the order of everything.
 */
export class FakeClock implements Clock {
  #now: number;
  /** The wall clock is this many milliseconds ahead of elapsed time. */
  #ahead = 0;
  #order = 0;
  #pending: Pending[] = [];
  #soon: Array<() => void> = [];
  readonly #manual: boolean;

  constructor(startMs = 1_700_000_000_000, options: { manual?: boolean } = {}) {
    this.#now = checkArgument('startMs', startMs, is.finite);
    this.#manual = checkArgument('options', options, is.object).manual ?? false;
  }

  now(): number {
    return this.#now + this.#ahead;
  }

  /** Sets the wall clock forward or back. No time passes, and timers are not affected. */
  jump(ms: number): void {
    this.#ahead += checkArgument('ms', ms, is.finite);
  }

  monotonic(): number {
    return this.#now;
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#add(delayMs, false, fn);
  }

  every(intervalMs: number, fn: () => void): Timer {
    return this.#add(intervalMs, true, fn);
  }

  soon(fn: () => void): void {
    checkArgument('fn', fn, is.function);
    if (this.#manual) this.#soon.push(fn);
    else setImmediate(fn);
  }

  /** Runs what `soon` has collected in manual mode. Returns true if there was anything. */
  runSoon(): boolean {
    if (this.#soon.length === 0) return false;
    const due = this.#soon;
    this.#soon = [];
    for (const fn of due) fn();
    return true;
  }

  /**
   * Returns the milliseconds until the next timer that fires once and was set for at least `leastDelay` ms, or Infinity
   * if there is none.
   */
  nextMs(leastDelay = 0): number {
    checkArgument('leastDelay', leastDelay, is.number());
    let next = Number.POSITIVE_INFINITY;
    for (const { at, delay, interval } of this.#pending) {
      if (interval === 0 && delay >= leastDelay) next = Math.min(next, at);
    }
    return Math.max(0, next - this.#now);
  }

  /** Moves time forward by `ms` and fires, in order, every timer that falls due on the way. */
  advance(ms: number): void {
    const target = this.#now + checkArgument('ms', ms, is.finite);
    for (;;) {
      let next: Pending | undefined;
      for (const p of this.#pending) {
        if (p.at <= target && (next === undefined || p.at < next.at || (p.at === next.at && p.order < next.order))) {
          next = p;
        }
      }
      if (next === undefined) break;
      this.#now = Math.max(this.#now, next.at);
      if (next.interval > 0) next.at += next.interval;
      else this.#pending.splice(this.#pending.indexOf(next), 1);
      next.fn();
    }
    this.#now = target;
  }

  #add(delayMs: number, repeats: boolean, fn: () => void): Timer {
    checkArgument('the delay', delayMs, DELAY);
    checkArgument('fn', fn, is.function);
    const interval = repeats ? Math.max(1, delayMs) : 0;
    const pending: Pending = {
      at: this.#now + Math.max(0, delayMs),
      delay: delayMs,
      order: this.#order++,
      interval,
      fn,
    };
    this.#pending.push(pending);
    return {
      cancel: () => {
        const index = this.#pending.indexOf(pending);
        if (index >= 0) this.#pending.splice(index, 1);
      },
    };
  }
}

/** Returns a function that is true at most once in each interval, and not in the first. It paces progress lines. */
export function onceEvery(clock: Pick<Clock, 'monotonic'>, intervalMs: number): () => boolean {
  let last = clock.monotonic();
  return () => {
    if (clock.monotonic() - last < intervalMs) return false;
    last = clock.monotonic();
    return true;
  };
}

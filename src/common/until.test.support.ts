// The one way in which tests wait: for a condition, never for a time. Only the simulations have their own, because each
// step of waiting is a seeded event there.

import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises';

export interface UntilOptions {
  /** Names the wait in the error. The default is the source text of the condition. */
  what?: string | (() => string);
  /** Real time after which the wait fails. It is generous, since it only ends a test that has failed already. */
  limitMs?: number | undefined;
  /**
   * Real time between two checks, which by default grows with the wait. 0 is one turn of the event loop, for a
   * condition that moves a fake clock itself. That is also the default with `step`.
   */
  everyMs?: number;
  /** Runs between two checks, for example to move a fake clock. */
  step?: () => unknown;
}

/** Work within the process ends in this many turns. After them, the wait is for a timer, a thread or another process. */
const EAGER_TURNS = 1000;
/** An asynchronous condition usually makes a request, so it counts as this many turns. */
const REQUEST_TURNS = 20;
/** A pause is this share of the wait so far, up to the maximum. */
const PAUSE_SHARE = 0.02;
const MAX_PAUSE_MS = 20;

/** A test on simulated time replaces these. */
export const waiting: { now(): number; turn(): Promise<void>; delay(ms: number): Promise<void> } = {
  now: () => performance.now(),
  turn,
  delay,
};

type Answer<T> = T | undefined | null | false;

/** Asks `condition` until it answers with something other than undefined, null or false, and returns that. */
export async function until<T>(
  condition: () => Answer<T> | Promise<Answer<T>>,
  options: UntilOptions = {},
): Promise<T> {
  const { what = String(condition), limitMs = 90_000, step, everyMs = step && 0 } = options;
  const start = waiting.now();
  for (let turns = 0; ;) {
    const answer = condition();
    const value = answer instanceof Promise ? await answer : answer;
    if (value !== undefined && value !== null && value !== false) return value as T;
    const waitedMs = waiting.now() - start;
    if (waitedMs > limitMs) {
      throw new Error(`waited ${limitMs / 1000} s in vain for: ${typeof what === 'string' ? what : what()}`);
    }
    step?.();
    turns += answer instanceof Promise ? REQUEST_TURNS : 1;
    if (everyMs === 0 || (everyMs === undefined && turns < EAGER_TURNS)) await waiting.turn();
    else await waiting.delay(everyMs ?? Math.min(MAX_PAUSE_MS, Math.ceil(PAUSE_SHARE * waitedMs)));
  }
}

// The one way in which tests wait: for a condition, never for a time. Only the simulations have their own, because each
// step of waiting is a seeded event there.

import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises';

export interface UntilOptions {
  /** Names the wait in the error. The default is the source text of the condition. */
  what?: string | (() => string);
  /** Real time after which the wait fails. It is generous, since it only ends a test that has failed already. */
  limitMs?: number | undefined;
  /** Real time between two checks. The default is one turn of the event loop. */
  everyMs?: number;
  /** Runs between two checks, for example to move a fake clock. */
  step?: () => unknown;
}

type Answer<T> = T | undefined | null | false;

/** Asks `condition` until it answers with something other than undefined, null or false, and returns that. */
export async function until<T>(
  condition: () => Answer<T> | Promise<Answer<T>>,
  options: UntilOptions = {},
): Promise<T> {
  const { what = String(condition), limitMs = 90_000, everyMs, step } = options;
  const end = performance.now() + limitMs;
  for (;;) {
    const answer = condition();
    const value = answer instanceof Promise ? await answer : answer;
    if (value !== undefined && value !== null && value !== false) return value as T;
    if (performance.now() > end) {
      throw new Error(`waited ${limitMs / 1000} s in vain for: ${typeof what === 'string' ? what : what()}`);
    }
    step?.();
    await (everyMs === undefined ? turn() : delay(everyMs));
  }
}

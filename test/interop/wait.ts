// Waiting for a condition, never for a time: the only clock of the interop suite. Limits are generous, because they only
// end what has already failed; the machine may be busy.

import { setTimeout as delay } from 'node:timers/promises';
import { until as poll } from '../../src/common/until.test.support.ts';

/** A wait that ended without its condition, or a child that did not do what it should. */
export class InteropError extends Error {
  override name = 'InteropError';
}

/** Waits for `condition`, and looks seldom enough to ask another process each time. */
export function until<T>(
  what: string,
  condition: () => T | undefined | false | Promise<T | undefined | false>,
  limitMs?: number,
): Promise<T> {
  return poll(condition, { what, limitMs, everyMs: 50 });
}

/** The outcome of `promise`, or an error that names `what` after `limitMs`. */
export async function within<T>(what: string, promise: Promise<T>, limitMs: number): Promise<T> {
  const stop = new AbortController();
  const limit = delay(limitMs, undefined, { signal: stop.signal }).then(
    () => {
      throw new InteropError(`took longer than ${limitMs / 1000} s: ${what}`);
    },
    () => new Promise<never>(() => {}),
  );
  try {
    return await Promise.race([promise, limit]);
  } finally {
    stop.abort();
  }
}

import type { Clock, Timer } from './clock.ts';

/**
 * Like `clock.every`, for an interval that a running server may change. A new interval takes effect the next time the
 * timer fires.
 */
export function everyLive(clock: Pick<Clock, 'every'>, intervalMs: () => number, fn: () => void): Timer {
  let currentMs = intervalMs();
  const round = (): void => {
    if (intervalMs() !== currentMs) {
      currentMs = intervalMs();
      timer.cancel();
      timer = clock.every(currentMs, round);
    }
    fn();
  };
  let timer = clock.every(currentMs, round);
  return { cancel: () => timer.cancel() };
}

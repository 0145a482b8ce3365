// Shares the event loop between a long task and the rest of the broker.

import type { Clock } from './clock.ts';
import { nextTurn } from './wait.ts';

/** The shortest time slice. In a broker that has time to spare, a send waits about this long for the task. */
const MIN_SLICE_MS = 0.1;

/**
 * Returns a function to await between the steps of a long task. It yields to the event loop whenever the task has used
 * up its time slice. The next slice is as long as the other work took during that pause. With short slices only, an
 * upload would fall behind a busy broker, which appends a lot in every turn.
 */
export function loopShare(clock: Clock): () => Promise<void> | undefined {
  let endMs = clock.monotonic() + MIN_SLICE_MS;
  return () => {
    const pausedMs = clock.monotonic();
    if (pausedMs < endMs) return undefined;
    return nextTurn(clock).then(() => {
      const nowMs = clock.monotonic();
      endMs = nowMs + Math.max(MIN_SLICE_MS, nowMs - pausedMs);
    });
  };
}

/** A turn of the event loop that is shorter than this had next to nothing to do. */
const IDLE_TURN_MS = 0.1;
/** Even in a loop that is never idle, a task gets one step in this time. */
const MAX_WAIT_MS = 20;

/**
 * Works like `loopShare` while `isUrgent` is true. Otherwise the task waits for an idle turn before each step, so that
 * it uses only the time that other work leaves.
 */
export function spareTime(clock: Clock, isUrgent: () => boolean): () => Promise<void> | undefined {
  const share = loopShare(clock);
  const idleTurn = async (): Promise<void> => {
    const endMs = clock.monotonic() + MAX_WAIT_MS;
    for (let isBusy = true; isBusy;) {
      const pausedMs = clock.monotonic();
      await nextTurn(clock);
      const nowMs = clock.monotonic();
      isBusy = nowMs - pausedMs >= IDLE_TURN_MS && nowMs < endMs;
    }
  };
  return () => (isUrgent() ? share() : idleTurn());
}

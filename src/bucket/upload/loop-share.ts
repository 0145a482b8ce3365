// Shares the event loop between the upload and the rest of the broker.

import type { Clock } from '../../common/index.ts';

/** In a broker that has time to spare, a send waits about this long for the upload. */
const MIN_STRETCH_MS = 0.1;

/**
 * Returns the function to call between the steps of one piece of work. It gives other work a turn once a stretch is
 * over. The next stretch lasts as long as that turn took: with short ones only, the upload would fall behind a busy
 * broker, whose every turn adds much to the log.
 */
export function loopShare(clock: Clock): () => Promise<void> | undefined {
  let endMs = clock.monotonic() + MIN_STRETCH_MS;
  return () => {
    const pausedMs = clock.monotonic();
    if (pausedMs < endMs) return undefined;
    return new Promise<void>((resolve) => clock.soon(resolve)).then(() => {
      const nowMs = clock.monotonic();
      endMs = nowMs + Math.max(MIN_STRETCH_MS, nowMs - pausedMs);
    });
  };
}

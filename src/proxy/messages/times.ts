// Converts between our milliseconds and the protocol's seconds and nanoseconds.

import type { Timestamp } from '../protocol/types.ts';

/** Returns a duration or a point in time in ms, or 0 if it is absent. */
export function msOf(time: Timestamp | null | undefined): number {
  return time ? time.seconds * 1000 + Math.trunc((time.nanos ?? 0) / 1e6) : 0;
}

export function timeOf(ms: number): Timestamp {
  const seconds = Math.floor(ms / 1000);
  return { seconds, nanos: Math.round((ms - seconds * 1000) * 1e6) };
}

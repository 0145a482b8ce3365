// A filter may need the disk for each of hundreds of candidates, and a client that has timed out asks for the same
// offset again. So a scan ends by the time that it has taken, and answers with the offset that it has reached.
//
// A scan always advances by at least one message. For a pop, the one second covers all its queues together. A
// `NOTIFICATION` request with a filter also has one second for all its queues, after which the broker answers that
// there may be messages.

import type { LogParts } from '../derived/dispatch/index.ts';

/** A scan begins no further read after this time. Only waits for the disk make it take that long. */
export const MAX_SCAN_MS = 1000;

export class ScanLimit {
  readonly #parts: Pick<LogParts, 'clock' | 'log'>;
  readonly #endsAtMs: number;

  constructor(parts: Pick<LogParts, 'clock' | 'log'>) {
    this.#parts = parts;
    this.#endsAtMs = parts.clock.monotonic() + MAX_SCAN_MS;
  }

  /** A scan asks this only after it has passed a unit, so that its reader always advances. */
  get isReached(): boolean {
    return this.#parts.log.isClosed || this.#parts.clock.monotonic() >= this.#endsAtMs;
  }
}

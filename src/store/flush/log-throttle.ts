// Slows heavy senders down while the checkpoint is far behind, so that a start after a crash has a bounded part of the
// log to scan. A full stop would last as long as the flush, and clients would time out. Instead the log may grow by a
// share in each short period, and that share falls with the square of the room that is left.

import type { Clock, Timer } from '../../common/index.ts';

const ROOM_BYTES = 1024 * 1024 * 1024;
/** This is well below waitTimeMillsInSendQueue, after which a held send is refused. */
const PERIOD_MS = 50;
/** The shares are 640 MiB/s and 5 MiB/s. */
const MAX_SHARE_BYTES = 32 * 1024 * 1024;
const MIN_SHARE_BYTES = 256 * 1024;

export class LogThrottle {
  /** Heavy senders pause while the log ends beyond this offset. */
  end: number = Number.POSITIVE_INFINITY;
  readonly #clock: Clock;
  readonly #onPeriodEnd: () => void;
  #period: Timer | undefined;

  constructor(clock: Clock, onPeriodEnd: () => void) {
    this.#clock = clock;
    this.#onPeriodEnd = onPeriodEnd;
  }

  /** Begins a period, unless one is running. The log ends at `wrote`, and has taken `usedBytes` of the room. */
  limit(wrote: number, usedBytes: number): void {
    if (this.#period !== undefined) return;
    const left = Math.max(0, 1 - usedBytes / ROOM_BYTES);
    this.end = wrote + Math.max(MIN_SHARE_BYTES, MAX_SHARE_BYTES * left ** 2);
    this.#period = this.#clock.after(PERIOD_MS, () => {
      this.release();
      this.#onPeriodEnd();
    });
  }

  release(): void {
    this.#period?.cancel();
    this.#period = undefined;
    this.end = Number.POSITIVE_INFINITY;
  }
}

// Bounds the time that the input of all gRPC connections takes of one turn of the event loop. Without it, a request from
// each of thousands of clients, or megabytes of requests from one, would hold up timers, replicas and other clients.

import type { Clock } from '../../common/index.ts';

/** Reads that come this long after the first read of a turn wait in line. */
const MAX_TURN_MS = 25;
/** A turn calls this many from the line. Most of their work comes later in the turn, where no clock can end it. */
const TURN_READERS = 32;

/** Reads on, or does whatever else had to wait. */
type Reader = () => void;

export class InputTurns {
  readonly #clock: Clock;
  readonly #line = new Set<Reader>();
  /** The readers that have left the line, and have not read since. */
  readonly #called = new WeakSet<Reader>();
  /** The monotonic time of the first read of this turn, if there was one. */
  #beganMs: number | undefined;
  #endings = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns whether input may be handled now. If not, `reader` is called in a later turn, and asks again. */
  admits(reader: Reader, nowMs: number): boolean {
    if (this.#beganMs === undefined) this.#begin(nowMs);
    const isNext = this.#line.size === 0 || this.#called.delete(reader);
    if (isNext && nowMs - this.#beganMs! <= MAX_TURN_MS) return true;
    this.#line.add(reader);
    return false;
  }

  /** Does the work for a connection that has closed: now, or in a later turn if many have closed. */
  leave(work: () => void): void {
    if (this.#beganMs === undefined) this.#begin(this.#clock.monotonic());
    if (++this.#endings <= TURN_READERS) work();
    else this.#line.add(work);
  }

  #begin(nowMs: number): void {
    this.#beganMs = nowMs;
    this.#endings = 0;
    this.#clock.soon(this.#end);
  }

  readonly #end = (): void => {
    this.#beganMs = undefined;
    if (this.#line.size === 0) return;
    this.#begin(this.#clock.monotonic());
    let left = TURN_READERS;
    for (const reader of this.#line) {
      this.#line.delete(reader);
      this.#called.add(reader);
      reader();
      if (--left === 0) return;
    }
  };
}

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
  #works = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns whether input may be handled now. */
  admits(reader: Reader, nowMs: number): boolean {
    if (this.#beganMs === undefined) this.#begin(nowMs);
    const isNext = this.#line.size === 0 || this.#called.delete(reader);
    return isNext && nowMs - this.#beganMs! <= MAX_TURN_MS;
  }

  /** Calls a reader in a later turn, in which it asks again. It must have asked in this one. */
  wait(reader: Reader): void {
    this.#line.add(reader);
  }

  /** Whether the input of this turn has had its time. */
  get isUsedUp(): boolean {
    return this.#clock.monotonic() - (this.#beganMs ?? Number.POSITIVE_INFINITY) > MAX_TURN_MS;
  }

  /**
   * Does work that can come for thousands at once, such as that for a closed connection or after a look-up. Beyond a few
   * in one turn, it waits in line.
   */
  spread(work: () => void): void {
    if (this.#beganMs === undefined) this.#begin(this.#clock.monotonic());
    if (++this.#works <= TURN_READERS) work();
    else this.#line.add(work);
  }

  #begin(nowMs: number): void {
    this.#beganMs = nowMs;
    this.#works = 0;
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

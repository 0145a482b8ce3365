// Runs disk reads in order, with a limit on the bytes in flight. So a sync never has to wait for more than that many
// bytes to be read, however many consumers read old messages.
//
//   asked ─► waiting ··· ─► in flight (at most `maxBytes`; one read while a sync is under way) ─► done
//
// A read above the limit runs alone. While messages are written, reads are also rate-limited (docs/design/load.md).

import { type Clock, type FailStop, Fifo, guarded } from '../../common/index.ts';
import type { DoneBytes } from '../../io/index.ts';
import { ReadRate } from './read-rate.ts';
import type { SegmentFile } from './segment-directory.ts';

/** Reads stay rate-limited for this long after the last write to the log. */
const WRITING_MS = 200;
/** After a pause, the rate limit allows a burst that is worth this much time. */
const BURST_MS = 20;
/** A read that takes longer than this comes from a disk, not from the system's memory. */
const SLOW_MS = 1;

export interface ReadLaneDependencies {
  clock: Clock;
  /** If a read's callback breaks an invariant, the failure goes to this failStop's owner, and is not thrown. */
  failStop?: FailStop;
  /** At most this many bytes are read at the same time. */
  maxBytes: number;
  /** Limits the rate while messages are being written. With 0 there is no limit. */
  bytesPerSecond: number;
  /** Makes `bytesPerSecond` the least rate, which rises while that does not delay sends. */
  adapts?: boolean;
}

interface WaitingRead {
  file: SegmentFile;
  target: Uint8Array;
  length: number;
  position: number;
  done: DoneBytes;
  cost: number;
}

export class ReadLane {
  readonly #clock: Clock;
  readonly #failStop: FailStop | undefined;
  readonly #maxBytes: number;
  readonly rate: ReadRate;
  /** This many bytes may be read now. It is negative after a read that was longer. */
  #allowed = 0;
  #allowedAt = 0;
  #resting = false;
  readonly #waiting = new Fifo<WaitingRead>();
  #yielding = false;
  #reads = 0;
  /** This many bytes are being read. */
  inFlight = 0;
  /** Counts the reads since the start, for metrics. */
  count = 0;
  /** The moving mean of the time that a read takes. */
  #meanMs = 0;

  /** The log sets this to the time of its last write. */
  wroteAt: number = Number.NEGATIVE_INFINITY;

  constructor(deps: ReadLaneDependencies) {
    this.#clock = deps.clock;
    this.#failStop = deps.failStop;
    this.#maxBytes = deps.maxBytes;
    this.rate = new ReadRate(deps.bytesPerSecond, deps.adapts ?? false);
  }

  /** Returns the number of reads that wait for their turn. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Tells whether a read-ahead can run without delaying a read that a caller waits for. */
  get isIdle(): boolean {
    return this.waiting === 0 && !this.#yielding && !this.#resting && this.inFlight < this.#maxBytes;
  }

  /** Tells whether recent reads were slow enough to make read-ahead worthwhile. */
  get isSlow(): boolean {
    return this.#meanMs > SLOW_MS;
  }

  /**
   * Reads bytes of a file; it is kept open until `done`, which never runs before this returns. The read counts as
   * `cost` bytes against both limits.
   */
  read(
    file: SegmentFile,
    target: Uint8Array,
    length: number,
    position: number,
    done: DoneBytes,
    cost: number = length,
  ): void {
    file.pin();
    this.#waiting.push({ file, target, length, position, done: this.#guarded(done), cost });
    this.#pump();
  }

  /**
   * Works like `read`, for bytes that the page cache probably has. If it does, they are copied on the loop and outside
   * the budget, since the disk is not involved. Waking a thread would cost more than the copy.
   * @internal
   */
  readRecent(
    file: SegmentFile,
    target: Uint8Array,
    length: number,
    position: number,
    done: DoneBytes,
    cost?: number,
  ): void {
    if (file.openHandle?.readCached?.(target, 0, length, position) !== length) {
      return this.read(file, target, length, position, done, cost);
    }
    const ended = this.#guarded(done);
    this.#clock.soon(() => ended(undefined, length));
  }

  /** Calls `done` when `work`, which must not reject, has ended. It is guarded like the callback of a read. */
  after(work: Promise<unknown>, done: () => void): void {
    void work.then(this.#guarded(done));
  }

  #guarded<A extends unknown[]>(done: (...values: A) => void): (...values: A) => void {
    return this.#failStop === undefined ? done : guarded(this.#failStop, done);
  }

  /** Sets whether senders are waiting for a sync. If so, reads run one at a time. */
  yieldTo(sync: boolean): void {
    this.#yielding = sync;
    if (!sync) this.#pump();
  }

  #pump(): void {
    while (this.#waiting.length > 0 && !this.#resting) {
      const next = this.#waiting.peek()!;
      if (this.#reads > 0 && (this.#yielding || this.inFlight + next.cost > this.#maxBytes)) return;
      if (this.#mustRest(next.cost)) return;
      this.#waiting.shift();
      this.#start(next);
    }
  }

  /** Charges bytes that are read elsewhere to the rate limit. Returns the milliseconds that their read must wait. */
  charge(length: number): number {
    if (!this.#earn()) return 0;
    const ms = Math.max(0, -this.#allowed / this.rate.bytesPerMs);
    this.#allowed -= length;
    this.rate.noteRead(ms > 0);
    return ms;
  }

  /** Adds the bytes that the time since the last call allows. Returns false if no rate limit applies now. */
  #earn(): boolean {
    if (this.rate.bytesPerMs === 0) return false;
    const now = this.#clock.monotonic();
    if (now - this.wroteAt > WRITING_MS) return false;
    const earned = (now - this.#allowedAt) * this.rate.bytesPerMs;
    this.#allowed = Math.min(this.#allowed + earned, BURST_MS * this.rate.bytesPerMs);
    this.#allowedAt = now;
    return true;
  }

  /** Charges the read to the rate limit. If it must wait, schedules a retry and returns true. */
  #mustRest(length: number): boolean {
    if (!this.#earn()) return false;
    this.rate.noteRead(this.#allowed <= 0);
    if (this.#allowed > 0) {
      this.#allowed -= length;
      return false;
    }
    this.#resting = true;
    this.#clock.after(Math.max(1, -this.#allowed / this.rate.bytesPerMs), () => {
      this.#resting = false;
      this.#pump();
    });
    return true;
  }

  #start({ file, target, length, position, done, cost }: WaitingRead): void {
    this.#reads++;
    this.inFlight += cost;
    this.count++;
    const begun = this.#clock.monotonic();
    const ended: DoneBytes = (error, bytes) => {
      this.#meanMs += (this.#clock.monotonic() - begun - this.#meanMs) / 4;
      file.unpin();
      this.#reads--;
      this.inFlight -= cost;
      done(error, bytes);
      this.#pump();
    };
    try {
      // The file may have been removed while this read waited. So a pending close is not cancelled: a removed file
      // takes disk space for as long as it is open.
      const handle = file.handle(false);
      handle.readNoMore();
      handle.read(target, 0, length, position, ended);
    } catch (error) {
      // The file can't be opened. The error is reported asynchronously, like every other result.
      this.#clock.soon(() => ended(error as Parameters<DoneBytes>[0], 0));
    }
  }
}

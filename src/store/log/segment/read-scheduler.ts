// Runs disk reads in order, with a limit on the bytes in flight. So a sync never has to wait for more than that many
// bytes to be read, however many consumers read old messages.
//
//   asked ─► waiting ··· ─► in flight (at most `maxBytes`; one read while a sync is under way) ─► done
//
// A read above the limit runs alone. While messages are written, reads are also rate-limited (docs/design/network.md).
// A read that needs a buffer gets it only when its turn has come, so the same limit bounds that memory.
//
// - The system's read-ahead is turned off for these reads, because syncs would wait for it. That needs Linux and
//   `koffi`.
// - When a group pops a backlog, the broker keeps the group's queues at about the same place in the log. If the queues
//   drifted apart, each queue would read the same blocks from the disk again.

import { type Clock, type FailStop, Fifo, type GantryError, guarded, SlabPool } from '../../../common/index.ts';
import { type DoneBytes, gather, gatherCached, gatheredBytes, type ReadThread } from '../../../io/index.ts';
import { ReadRate } from './read-rate.ts';
import { type SegmentFile, shortRead } from './segment-directory.ts';

/** Reads stay rate-limited for this long after the last write to the log. */
const WRITING_MS = 200;
/** After a pause, the rate limit allows a burst that is worth this much time. */
const BURST_MS = 20;
/** A disk reads whole pages, so a shorter range counts as one. */
const PAGE_BYTES = 4096;
const UNPACED_BYTES = 2 * 1024 * 1024;
const KEPT_BUFFER_BYTES = 2 * 1024 * 1024;

export interface ReadSchedulerDependencies {
  clock: Clock;
  /** If a read's callback breaks an invariant, the failure goes to this failStop's owner, and is not thrown. */
  failStop?: FailStop;
  /** At most this many bytes are read at the same time. */
  maxBytes: number;
  /** Limits the rate while messages are being written. With 0 there is no limit. */
  bytesPerSecond: number;
  /** Makes `bytesPerSecond` the least rate, which rises while that does not delay sends. */
  adapts?: boolean;
  thread?: ReadThread | undefined;
}

/** The first `length` of `bytes` were read. There is an error if that is not all. */
export type Gathered = (error: GantryError | undefined, bytes: Uint8Array, length: number) => void;

interface WaitingRead {
  file: SegmentFile;
  ranges: readonly number[];
  target: Uint8Array | undefined;
  done: Gathered;
  cost: number;
}

export class ReadScheduler {
  readonly #clock: Clock;
  readonly #failStop: FailStop | undefined;
  readonly #maxBytes: number;
  readonly #deps: ReadSchedulerDependencies;
  readonly #buffers = new SlabPool(KEPT_BUFFER_BYTES);
  #unpaced: ReadScheduler | undefined;
  isClosed = false;
  readonly rate: ReadRate;
  /** This many bytes may be read now. It is negative after a read that was longer. */
  #allowed = 0;
  #allowedAt = Number.NEGATIVE_INFINITY;
  #resting = false;
  readonly #waiting = new Fifo<WaitingRead>();
  #yielding = false;
  #reads = 0;
  /** This many bytes are being read. */
  inFlight = 0;
  /** Counts the reads since the start, for metrics. */
  count = 0;

  /** The log sets this to the time of its last write. */
  wroteAt: number = Number.NEGATIVE_INFINITY;

  constructor(deps: ReadSchedulerDependencies) {
    this.#deps = deps;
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

  /** A second lane without a rate limit, for readers that must keep up with the senders. */
  get unpaced(): ReadScheduler {
    this.#unpaced ??= new ReadScheduler({ ...this.#deps, maxBytes: UNPACED_BYTES, bytesPerSecond: 0 });
    return this.#unpaced;
  }

  /**
   * Reads ranges of a file (io/gather.ts), which is kept open until `done`. That never runs before this
   * returns. Without a target, the bytes are valid only during `done`.
   */
  gather(file: SegmentFile, ranges: readonly number[], target: Uint8Array | undefined, done: Gathered): void {
    let cost = 0;
    for (let i = 1; i < ranges.length; i += 2) cost += Math.max(PAGE_BYTES, ranges[i]!);
    this.#enqueue({ file, ranges, target, cost }, (error, bytes, length) => {
      done(error ?? shortfall(file, ranges, length), bytes, length);
    });
  }

  /** Works like `gather` for one range, but a short read is no error. It counts as `cost` bytes against both limits. */
  read(
    file: SegmentFile,
    target: Uint8Array,
    length: number,
    position: number,
    done: DoneBytes,
    cost: number = length,
  ): void {
    this.#enqueue({ file, ranges: [position, length], target, cost }, (error, _bytes, got) => done(error, got));
  }

  #enqueue({ file, ranges, target, cost }: Omit<WaitingRead, 'done'>, done: Gathered): void {
    file.pin();
    this.#waiting.push({ file, ranges, target, done: this.#guarded(done), cost });
    this.#pump();
  }

  /** Ends the thread. Reads that are still under way go on without it, and leave no file open. */
  close(): Promise<void> | undefined {
    this.isClosed = true;
    this.unpaced.isClosed = true;
    return this.#deps.thread?.close();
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
      if (this.#waiting.length > 1 && this.#endsFromPageCache(next)) continue;
      if (this.#mustRest(next.cost)) return;
      this.#waiting.shift();
      this.#start(next);
    }
  }

  /** Many readers can wait for the same page, such as one of a queue. Only the first of them needs the disk. */
  #endsFromPageCache({ file, ranges, target, done, cost }: WaitingRead): boolean {
    const handle = file.openHandle;
    if (this.isClosed || cost !== PAGE_BYTES || target === undefined || handle === undefined) return false;
    const got = handle.refusesCachedReads() ? 0 : gatherCached(handle, ranges, target, 0);
    if (got < gatheredBytes(ranges)) return false;
    this.#waiting.shift();
    file.unpin();
    this.#clock.soon(() => done(undefined, target, got));
    return true;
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

  #start({ file, ranges, target, done, cost }: WaitingRead): void {
    this.#reads++;
    this.inFlight += cost;
    this.count++;
    const length = gatheredBytes(ranges);
    const bytes = target ?? this.#buffers.take(length);
    const beganAt = this.#clock.monotonic();
    const ended: DoneBytes = (error, got) => {
      // A read that took no time has delayed no send. A test's clock that stands still would never earn its cost back.
      if (this.#deps.adapts && this.#clock.monotonic() === beganAt) {
        this.#allowed += cost;
        this.#resting = false;
      }
      if (this.isClosed) file.close();
      file.unpin();
      this.#reads--;
      this.inFlight -= cost;
      done(error, bytes, got);
      if (target === undefined) this.#buffers.give(bytes as Buffer);
      this.#pump();
    };
    try {
      // The file may have been removed while this read waited. So a pending close is not cancelled: a removed file
      // takes disk space for as long as it is open.
      const handle = file.handle(false);
      handle.readNoMore();
      const isTaken = this.#deps.thread?.offer(handle, ranges, (read) => {
        // The thread does not say why it has stopped early. The pool does.
        if (read.length < length) return gather(handle, ranges, bytes, ended);
        bytes.set(read);
        ended(undefined, length);
      });
      if (!isTaken) gather(handle, ranges, bytes, ended);
    } catch (error) {
      // The file can't be opened. The error is reported asynchronously, like every other result.
      this.#clock.soon(() => ended(error as GantryError, 0));
    }
  }
}

/** Returns the error for a read of ranges that has ended after `got` bytes, unless those are all. */
function shortfall(file: SegmentFile, ranges: readonly number[], got: number): GantryError | undefined {
  for (let i = 0, left = got; i < ranges.length; left -= ranges[i + 1]!, i += 2) {
    if (left < ranges[i + 1]!) return shortRead(file, ranges[i]!, ranges[i + 1]!, left);
  }
  return undefined;
}

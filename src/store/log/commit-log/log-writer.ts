// Brings the bytes of a chunk into its file. The CommitLog says what is written next, and this file chooses how. The
// first row that applies counts:
//
//    the chunk is mapped memory           no write, since the chunk is the file
//    the loop is busy, the write long     in the copy lane, a thread on a spare core (queued-writes.ts)
//    a write was slow lately              in a thread of its own, so that the disk does not block the loop
//    the transient store pool is on       in Node's thread pool
//    otherwise, which is usual            on the event loop, which costs the least CPU time

import { type GantryError, guarded } from '../../../common/index.ts';
import type { FileHandle, SyncLane } from '../../../io/index.ts';
import type { Chunk } from '../segment/index.ts';
import type { CommitLogDependencies } from './dependencies.ts';
import { QueuedWrites } from './queued-writes.ts';

/** After a write that took longer than this, writes go through a thread for a while. */
const SLOW_WRITE_MS = 25;
const ASYNC_AFTER_SLOW_MS = 10_000;

/** All that the CommitLog knows of the ways to write. */
export interface LogWriter {
  /** Whether a write is running in a thread. `write` must not be called meanwhile. */
  readonly isBusy: boolean;
  /** With the transient store pool, the failure of the last write. Its bytes stay, and are written again. */
  readonly delayedBy: GantryError | undefined;
  /** Writes a chunk from `committed` on. Returns false if the write has failed, or continues in a thread. */
  write(chunk: Chunk): boolean;
  /** Collects the writes that a thread has finished, and gives it the bytes that were appended meanwhile. */
  poll(): void;
}

export interface WriteListener {
  /** The first `used` bytes of the chunk are in its file. */
  onWritten(chunk: Chunk, used: number): void;
  /** A write has failed, and will not be repeated. */
  onFailed(error: GantryError): void;
  /** A write in a thread has ended, so the next may begin. */
  onEnded(): void;
}

/** The part of the CommitLog that writes use. */
interface WrittenLog {
  readonly committed: number;
  readonly wrote: number;
  hasSends: boolean;
  slowWrite: { readonly sinceMs: number; readonly ms: number } | undefined;
  chunkAt(offset: number): Chunk | undefined;
}

export class AdaptiveWriter implements LogWriter {
  delayedBy: GantryError | undefined;
  readonly #deps: CommitLogDependencies;
  readonly #log: WrittenLog;
  readonly #listener: WriteListener;
  readonly #queued: QueuedWrites | undefined;
  #isInThread = false;
  /** The disk counts as slow until this monotonic time. */
  #slowUntil = 0;

  constructor(deps: CommitLogDependencies, log: WrittenLog, listener: WriteListener) {
    this.#deps = deps;
    this.#log = log;
    this.#listener = listener;
    const { clock, copyLane: lane, failStop, memory } = deps;
    if (lane !== undefined && !memory?.isMapped && !deps.hasPool) {
      const onHanded = (length: number): number => this.#noteWrite(length);
      this.#queued = new QueuedWrites({ ...listener, clock, failStop, lane, log, onHanded });
    }
  }

  get isBusy(): boolean {
    return this.#isInThread || this.#queued?.isBusy === true;
  }

  write(chunk: Chunk): boolean {
    if (chunk.mapped) {
      this.#listener.onWritten(chunk, chunk.used);
      return true;
    }
    let handle: FileHandle;
    try {
      handle = chunk.file.handle();
    } catch (error) {
      this.#failed(error as GantryError);
      return false;
    }
    if (this.#queued?.begin(handle)) return false;
    const started = this.#noteWrite(chunk.start + chunk.used - this.#log.committed);
    const isDiskSlow = started < this.#slowUntil;
    if (!isDiskSlow && !this.#deps.hasPool) return this.#writeOnLoop(handle, chunk, started);
    this.#writeInThread(handle, chunk, isDiskSlow ? this.#deps.writeLane?.() : undefined);
    return false;
  }

  poll(): void {
    this.#queued?.continue();
  }

  #writeOnLoop(handle: FileHandle, chunk: Chunk, started: number): boolean {
    const { committed } = this.#log;
    const { bytes, file, start, used } = chunk;
    const from = committed - start;
    try {
      handle.writeSync(bytes, from, used - from, committed - file.base);
    } catch (error) {
      this.#failed(error as GantryError);
      return false;
    }
    this.noteSlow(started);
    this.#listener.onWritten(chunk, used);
    return true;
  }

  /** Without a lane, Node's thread pool makes the write. Bytes that are appended meanwhile are no part of it. */
  #writeInThread(handle: FileHandle, chunk: Chunk, lane: SyncLane | undefined): void {
    const log = this.#log;
    const { bytes, file, start, used } = chunk;
    const from = log.committed - start;
    const position = log.committed - file.base;
    const done = guarded(this.#deps.failStop, (error: GantryError | undefined): void => {
      this.#isInThread = false;
      // The chunk was given up meanwhile, because its file was shortened.
      if (log.committed >= log.wrote) return;
      if (error !== undefined) return this.#failed(error);
      this.delayedBy = undefined;
      this.#listener.onWritten(chunk, used);
      this.#listener.onEnded();
    });
    this.#isInThread = true;
    if (lane === undefined) handle.write(bytes, from, used - from, position, done);
    else lane.write(handle, bytes.subarray(from, used), position, done);
  }

  #failed(error: GantryError): void {
    if (!this.#deps.hasPool) {
      this.#slowUntil = 0;
      this.#listener.onFailed(error);
    } else {
      // With the pool, the senders have their answers already, so the bytes can't be given up.
      this.delayedBy = error;
      this.#deps.onWriteDelayed?.(error);
    }
  }

  /** Tells the budget of cold reads of a write that begins. Returns the monotonic time. */
  #noteWrite(length: number): number {
    const now = this.#deps.clock.monotonic();
    if (this.#log.hasSends) {
      this.#deps.reads.wroteAt = now;
      this.#deps.reads.rate.noteSent(length, now);
    }
    this.#log.hasSends = false;
    return now;
  }

  /** Tells whether no write is running and none was slow lately. */
  get mayWrite(): boolean {
    return !this.isBusy && this.#deps.clock.monotonic() >= this.#slowUntil;
  }

  /** Called after a write that began at `started`. Returns its ms. After a slow one, writes go through a thread. */
  noteSlow(started: number): number {
    const now = this.#deps.clock.monotonic();
    const ms = now - started;
    if (ms > SLOW_WRITE_MS) {
      this.#slowUntil = now + ASYNC_AFTER_SLOW_MS;
      this.#log.slowWrite = { sinceMs: Math.round(this.#deps.clock.now() - ms), ms };
    }
    return ms;
  }
}

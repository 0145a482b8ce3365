// Syncs the CommitLog, one sync at a time, in a thread. Each covers all bytes that were written before it began.
//
//    flushed ........ target = committed when it began, at most the end of the file
//            └── one sync ──┘     └─ its end starts the next one

import { assert, attempt, type GantryError, guarded, Latencies } from '../../../common/index.ts';
import { type SegmentFile, segmentAt, zeroBytes } from '../segment/index.ts';
import type { CommitLogDependencies } from './dependencies.ts';

/**
 * While syncs cover at most SMALL_SYNC_BYTES, disk blocks are allocated ahead of the log. Each step is twice the one
 * before, so that a store with few messages stays small. Senders wait for the sync of a step's zeros, so longer steps
 * raise the p99 without raising the rate.
 */
const MIN_AHEAD_BYTES = 64 * 1024;
const MAX_AHEAD_BYTES = 256 * 1024;
const SMALL_SYNC_BYTES = 256 * 1024;

/** The part of the CommitLog that syncs use. */
export interface LogWrites {
  readonly files: readonly SegmentFile[];
  readonly committed: number;
  readonly writeTiming: WriteTiming;
}

export interface WriteTiming {
  /** Whether no write is running and none was slow lately, so that another write may run on the event loop. */
  readonly mayWrite: boolean;
  /** Called after a write that began at `started`. Returns its ms. */
  noteSlow(started: number): number;
}

export class LogSync {
  /** The end of the durable bytes. */
  flushed: number;
  /** The duration of the last sync in ms, as the event loop saw it. */
  lastMs = 0;
  /** The last sync covered this many bytes. */
  lastBytes = 0;
  isUnderWay = false;
  /** When the last sync began. */
  startedAt = 0;
  readonly times: Latencies = new Latencies();
  readonly #deps: CommitLogDependencies;
  readonly #log: LogWrites;
  /** The file system has blocks for the log up to here. */
  #hasBlocksTo = 0;
  #aheadBytes = MIN_AHEAD_BYTES;
  #waiters: Array<{ offset: number; done: (error: GantryError | undefined) => void }> = [];

  constructor(deps: CommitLogDependencies, log: LogWrites) {
    this.#deps = deps;
    this.#log = log;
    this.flushed = deps.end;
  }

  get isWaitedFor(): boolean {
    return this.#waiters.length > 0;
  }

  /** Starts a sync of all written bytes. If one is running, the next one starts at its end. */
  begin(): void {
    const log = this.#log;
    if (this.isUnderWay || this.#deps.status.error !== undefined || this.flushed >= log.committed) return;
    const { lane, reads, clock, failStop } = this.#deps;
    const file = segmentAt(log.files, this.flushed)!;
    const target = Math.min(file.end, log.committed);
    this.isUnderWay = true;
    const handle = file.handle();
    file.pin();
    const started = clock.monotonic();
    this.startedAt = started;
    const ended = guarded(failStop, (error: GantryError | undefined): void => {
      file.unpin();
      this.isUnderWay = false;
      reads.yieldTo(false);
      this.lastMs = clock.monotonic() - started;
      this.times.note(this.lastMs, started + this.lastMs);
      // Only a store with SYNC_FLUSH has a lane, and only its senders wait for syncs.
      if (lane !== undefined) reads.rate.noteWait(this.lastMs);
      this.#ended(file, target, error);
    });
    if (lane === undefined) return handle.sync(ended);
    this.#takeBlocks(file);
    reads.yieldTo(true);
    lane.sync(handle, ended);
  }

  #ended(file: SegmentFile, target: number, error: GantryError | undefined): void {
    const { onFlushed, status, failStop } = this.#deps;
    // The system reports a lost page only once, to whichever sync asks first. So if another sync has failed, this one
    // counts as failed too.
    if (status.error !== undefined) return;
    if (error !== undefined) return status.fail('sync', error);
    assert(
      target >= this.flushed && target <= this.#log.committed,
      'a sync ended outside of what is committed',
      failStop,
    );
    this.lastBytes = target - this.flushed;
    this.flushed = target;
    // The file is full, so the next one is synced right away.
    if (target === file.end) this.begin();
    onFlushed();
    this.releaseWaiters();
  }

  /**
   * Writes zeros ahead of the log, so that the next small syncs need no new disk blocks. A sync of a new block also
   * waits for the file system's journal. Failures don't matter here: the next append will run into the same error.
   */
  #takeBlocks(file: SegmentFile): void {
    const { memory, clock } = this.#deps;
    // A mapped file has its blocks already, and zeros could overwrite bytes that were just appended.
    if (memory?.isMapped) return;
    const log = this.#log;
    const at = log.committed;
    if (at < this.#hasBlocksTo || at >= file.end || at - this.flushed > SMALL_SYNC_BYTES) return;
    if (!log.writeTiming.mayWrite) return;
    const started = clock.monotonic();
    const end = Math.min(file.end, at - (at % MIN_AHEAD_BYTES) + MIN_AHEAD_BYTES + this.#aheadBytes);
    this.#aheadBytes = Math.min(MAX_AHEAD_BYTES, 2 * this.#aheadBytes);
    this.#hasBlocksTo = end;
    // The next append reports it.
    attempt(() => zeroBytes(file.handle(), at - file.base, end - at));
    log.writeTiming.noteSlow(started);
  }

  waitFor(offset: number, done: (error: GantryError | undefined) => void): void {
    this.#waiters.push({ offset, done });
  }

  /** Calls the waiters whose bytes are durable or never will be, and starts a sync for the others. */
  releaseWaiters(): void {
    const { error } = this.#deps.status;
    const due = this.#waiters.filter((waiter) => waiter.offset <= this.flushed || error !== undefined);
    if (due.length > 0) this.#waiters = this.#waiters.filter((waiter) => !due.includes(waiter));
    for (const waiter of due) waiter.done(waiter.offset <= this.flushed ? undefined : error);
    if (this.#waiters.length > 0) this.begin();
  }

  /** Called when the log is truncated. */
  truncateTo(offset: number): void {
    this.flushed = Math.min(this.flushed, offset);
    this.#hasBlocksTo = Math.min(this.#hasBlocksTo, offset);
  }
}

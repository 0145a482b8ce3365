// The CommitLog is one log for all topics. This file keeps its bytes and positions. docs/formats/commit-log.md
// describes the files.
//
//    minimum                       flushed    committed      wrote
//    |-- file --|-- file --|-- active file -------------------------|-- next file, made ahead --|    on disk
//                              [ chunk ][ chunk ][ chunk, filling ]                                   in memory
//
// A send takes these steps, and this file has them in the same order:
//
//    append      reserve, appended   the record is encoded straight into the last chunk       wrote     moves
//    roll over                       if it doesn't fit, a filler closes the file first
//    write       commit              once a turn, all new bytes go to the file                committed moves
//    sync        flush               the file is synced in a thread, one sync at a time       flushed   moves
//
// The positions have RocketMQ's names: `wrote` is appended in memory only, `committed` survives a crash of the process,
// and `flushed` a power loss. The log answers no sender. write/pipeline/write-pipeline.ts calls `commit` and `flush`, and
// releases an answer when `committed` has passed its record, or `flushed` under SYNC_FLUSH.
//
// At all times, flushed <= committed <= wrote. A record never spans two chunks or two files. A filler of at least
// 8 bytes closes each file. Only its first 8 bytes are written; the rest of the file stays empty.
//
// A chunk is a buffer, or a mapped part of its file, whose write then only moves `committed`. It stays in memory until
// its records are dispatched, which means entered in the queues and the index, and then for readers, within a budget.

import { assert, type Clock, type GantryError, guarded, type Latencies } from '../../../common/index.ts';
import { BLANK_BYTES, writeFiller } from '../../../message/index.ts';
import { BufferedMemory, type Chunk, type SegmentFile, type SegmentMemory, segmentAt } from '../segment/index.ts';
import type { CommitLogDependencies } from './dependencies.ts';
import { LogReads } from './log-reads.ts';
import { LogSegments } from './log-segments.ts';
import { LogSync, type WriteTiming } from './log-sync.ts';
import { AdaptiveWriter, type LogWriter } from './log-writer.ts';
import type { StoreStatus } from './store-status.ts';
import { Tail } from './tail.ts';

export class CommitLog {
  /** The end of the appended bytes. */
  wrote: number;
  /** The end of the bytes written to the files. They may not be durable. */
  committed: number;
  /** Since when appended bytes have waited without any progress of the writes, or 0 if all are written. */
  uncommittedSince = 0;
  /**
   * The time in ms from the first append to the end of the last write. The statistics code resets it to -1 after
   * reading it.
   */
  appendMs = -1;
  /** The last slow write that ran on the event loop: its wall time and duration. */
  slowWrite: { readonly sinceMs: number; readonly ms: number } | undefined;
  /**
   * Whether a client's message is among the bytes to be written. Reads of old messages are throttled only for such
   * writes.
   */
  hasSends = false;

  /** From this offset on the log consists of the entries of DLedger, RocketMQ's Raft log. */
  entriesFrom: number = Number.POSITIVE_INFINITY;

  /** Counts the calls that give positions a new meaning: truncations and `moveTo`. */
  truncations = 0;

  readonly status: StoreStatus;
  readonly fileSize: number;
  readonly files: SegmentFile[];
  readonly reads: LogReads;
  /** Knows whether the disk is slow. */
  readonly writeTiming: WriteTiming;
  readonly #deps: CommitLogDependencies;
  readonly #clock: Clock;
  readonly #memory: SegmentMemory;
  readonly #tail: Tail;
  readonly #segments: LogSegments;
  readonly #writer: LogWriter;
  readonly #sync: LogSync;
  #closed = false;
  #ownFrom: number;

  constructor(deps: CommitLogDependencies) {
    this.#deps = deps;
    this.#clock = deps.clock;
    this.status = deps.status;
    this.fileSize = deps.fileSize;
    this.files = deps.files;
    this.wrote = deps.end;
    this.committed = deps.end;
    this.#ownFrom = deps.end;
    this.#memory = deps.memory ?? new BufferedMemory();
    this.#tail = new Tail(this.#memory);
    const onReady = guarded(deps.failStop, () => this.#fileIsReady());
    this.#segments = new LogSegments(deps, this.#memory, onReady);
    const writer = new AdaptiveWriter(deps, this, {
      onWritten: (chunk, used) => this.#advanceCommitted(chunk, used),
      onFailed: (error) => this.#writeFailed(error),
      onEnded: () => this.#writeEnded(),
    });
    this.#writer = writer;
    this.writeTiming = writer;
    this.#sync = new LogSync(deps, this);
    this.reads = new LogReads(deps, this);
    this.#segments.continueAt(deps.end);
    this.#segments.mapAhead(this.#active(), deps.end);
  }

  // --- Append

  /** Tells whether a file is long enough for a record of `size` bytes. */
  fits(size: number): boolean {
    return size + BLANK_BYTES <= this.fileSize;
  }

  /**
   * Makes room for `size` bytes at `wrote`. If they don't fit into the active file, a filler closes it. The caller
   * writes to `chunk.bytes` at `chunk.used`, and then calls `appended`. `fits(size)` must be true.
   */
  reserve(size: number): Chunk {
    const file = this.#active();
    if (size + BLANK_BYTES > file.end - this.wrote) {
      this.#rollOver(file);
      return this.#chunkFor(this.#active(), size);
    }
    const chunk = this.#tail.current;
    if (chunk !== undefined && chunk.bytes.length - chunk.used >= size) return chunk;
    return this.#chunkFor(file, size);
  }

  /** Call this after writing `size` bytes into the chunk from `reserve`. It marks them as appended. */
  appended(chunk: Chunk, size: number): void {
    chunk.used += size;
    this.wrote += size;
    if (this.uncommittedSince === 0) this.uncommittedSince = this.#clock.monotonic();
  }

  #chunkFor(file: SegmentFile, size: number): Chunk {
    const mayMap = this.#tail.isInFiles(this.committed) && this.#deps.mayCommitInto(file.base);
    return this.#tail.add(this.#memory.chunkFor(file, this.wrote, size, mayMap));
  }

  // --- Roll over

  /** Returns the file that contains `wrote`. After a roll-over, that is a new one. */
  #active(): SegmentFile {
    return this.#segments.fileFor(this.wrote);
  }

  /** Closes a file with a filler, and moves `wrote` to the start of the next. */
  #rollOver(file: SegmentFile): void {
    const rest = file.end - this.wrote;
    this.#assert(rest >= BLANK_BYTES, 'a file has no room for its filler');
    const current = this.#tail.current;
    const chunk =
      current !== undefined && current.bytes.length - current.used >= BLANK_BYTES
        ? current
        : this.#chunkFor(file, BLANK_BYTES);
    writeFiller(chunk.view, chunk.used, rest, file.base >= this.entriesFrom);
    chunk.used += BLANK_BYTES;
    this.wrote = file.end;
    this.#tail.current = undefined;
    if (this.uncommittedSince === 0) this.uncommittedSince = this.#clock.monotonic();
  }

  /** Closes the active file with a filler. */
  endFile(): void {
    this.#rollOver(this.#active());
  }

  #fileIsReady(): void {
    const active = segmentAt(this.files, this.wrote);
    if (active !== undefined) this.#segments.mapAhead(active, this.wrote);
    if (this.committed < this.wrote) this.resume();
  }

  /** Continues the writes that waited for a new file, or for the checkpoint. */
  resume(): void {
    this.commit();
    this.#deps.onCommitted();
  }

  // --- Write

  /**
   * Writes new bytes to the files. It is called once in each turn of the event loop that appended something. It first
   * collects the writes that a thread has finished. It stops at a file that is still being made, or that is too far
   * ahead of the last flush of the queues (`mayCommitInto`).
   */
  commit(): void {
    if (!this.status.isHalted) this.#writer.poll();
    while (!this.isWriting && this.committed < this.wrote && !this.status.isHalted) {
      const chunk = this.#chunkToCommit();
      if (chunk === undefined || !chunk.file.ready || !this.#deps.mayCommitInto(chunk.file.base)) return;
      const isWritten = this.#writer.write(chunk);
      if (!isWritten) return;
    }
  }

  /** Returns the chunk with the next bytes to write, or undefined if none is in memory. */
  #chunkToCommit(): Chunk | undefined {
    const chunk = this.chunkAt(this.committed);
    if (chunk !== undefined) return chunk;
    const next = this.#tail.behind(this.committed);
    const file = segmentAt(this.files, this.committed);
    const isFiller = next === undefined || file === undefined || next.start === file.end;
    this.#assert(isFiller, 'the chunks have a hole that is no filler');
    return undefined;
  }

  /** The writer calls this when the first `used` bytes of a chunk are in its file. */
  #advanceCommitted(chunk: Chunk, used: number): void {
    this.committed = chunk.start + used;
    // If no chunk holds the next byte, that byte is part of a filler. Only its first 8 bytes are written, so the rest
    // is skipped.
    if (used === chunk.used && this.committed < this.wrote && this.chunkAt(this.committed) === undefined) {
      this.committed = this.#tail.behind(chunk.start)?.start ?? this.wrote;
    }
    if (this.committed === this.wrote) {
      this.appendMs = this.#clock.monotonic() - this.uncommittedSince;
      this.#deps.reads.rate.noteWait(this.appendMs);
      this.uncommittedSince = 0;
      if (!chunk.mapped && this.#memory.canMap(chunk.file, this.wrote)) this.#tail.current = undefined;
    } else {
      this.uncommittedSince = this.#clock.monotonic();
    }
    this.#segments.mapAhead(chunk.file, this.committed);
  }

  /** Goes on after a write that ran in a thread. */
  #writeEnded(): void {
    if (this.#closed) return;
    this.commit();
    if (this.#sync.isWaitedFor) this.flush();
    this.#deps.onCommitted();
  }

  /**
   * Gives up bytes that could not be written. Nobody was told that they are stored, and they must never come back. So
   * zeros overwrite what reached the file, durably, before any sender gets an answer.
   */
  #writeFailed(error: GantryError): void {
    const erased = this.#segments.erase(this.committed, this.wrote);
    if (erased) this.#deps.onWriteFailed(error);
    this.#tail.truncateTo(this.committed);
    this.wrote = this.committed;
    this.uncommittedSince = 0;
    if (!erased) this.status.fail('write', error);
  }

  // --- Sync

  /** Starts a sync of all written bytes. If one is running, the next one starts at its end. */
  flush(): void {
    if (!this.#closed) this.#sync.begin();
  }

  /** Syncs until everything below `offset` is durable. */
  syncTo(offset: number, done: (error: GantryError | undefined) => void): void {
    this.#sync.waitFor(offset, done);
    if (offset > this.committed) this.commit();
    this.#sync.releaseWaiters();
  }

  /** Returns the end of the durable bytes. */
  get flushed(): number {
    return this.#sync.flushed;
  }

  // --- Long batches, which are encoded over several turns and then appended as a chunk of their own

  /**
   * Returns an uncleared buffer for at least `size` bytes of records whose offsets are not known yet. End its use with
   * `adopt` or `giveBuffer`.
   */
  takeBuffer(size: number): Uint8Array {
    return this.#memory.takeBuffer(size);
  }

  /** Takes back an unused buffer. */
  giveBuffer(bytes: Uint8Array): void {
    this.#memory.giveBuffer(bytes);
  }

  /** Works like `reserve`, for bytes that are already in a buffer. Returns the physical offset that they will get. */
  makeRoom(size: number): number {
    const file = this.#active();
    if (size + BLANK_BYTES > file.end - this.wrote) this.#rollOver(file);
    return this.wrote;
  }

  /** Appends the first `size` bytes of a buffer from `takeBuffer`, without a copy. Call `makeRoom` first. */
  adopt(bytes: Uint8Array, size: number): void {
    const file = this.#active();
    this.#assert(size <= bytes.length && size + BLANK_BYTES <= file.end - this.wrote, 'bytes are adopted without room');
    const view = new DataView(bytes.buffer);
    this.appended(this.#tail.add({ start: this.wrote, used: 0, bytes, view, file, mapped: false }), size);
  }

  // --- The chunks in memory

  /**
   * Returns the chunk that holds `offset`, or undefined if it is not in memory. A chunk covers [chunk.start,
   * chunk.start + used).
   */
  chunkAt(offset: number): Chunk | undefined {
    return this.#tail.at(offset);
  }

  /** Frees chunks that are written and beyond the tail's budget. Dispatch still needs those from `neededFrom` on. */
  trim(neededFrom: number): void {
    this.#tail.trim(Math.min(this.committed, neededFrom));
  }

  // --- Truncation and retention

  /**
   * Truncates the log at a record boundary. On return the bytes from `offset` on are zeros on disk, durably. Everything
   * must be written, and no write or sync may be running.
   */
  truncateTo(offset: number): void {
    const isQuiet = !this.isWriting && !this.#sync.isUnderWay && this.committed === this.wrote;
    this.#assert(isQuiet, 'the log is truncated while it is being written');
    this.#tail.truncateTo(offset);
    this.#segments.truncateTo(offset);
    this.truncations++;
    this.wrote = offset;
    this.committed = offset;
    this.#ownFrom = Math.min(this.#ownFrom, offset);
    this.#sync.truncateTo(offset);
    this.#segments.continueAt(offset);
  }

  /** Moves the start of an empty log to `base`. */
  moveTo(base: number): void {
    this.#assert(this.wrote === this.minimum && !this.makesFiles, 'a log is moved that is in use');
    this.#tail.truncateTo(0);
    this.#segments.move(this.wrote, base, () => {
      this.truncations++;
      this.wrote = base;
      this.committed = base;
      this.#ownFrom = base;
      this.#sync.flushed = base;
    });
  }

  /**
   * Takes the oldest file out of the log. The caller removes it from disk. Everything in it must be durable, and
   * another file must follow.
   */
  dropFirst(): SegmentFile {
    const file = this.files[0]!;
    this.#assert(
      this.files.length > 1 && file.end <= this.flushed,
      'a file of the log is dropped that is still needed',
    );
    // A mapped chunk would keep the file's blocks on disk.
    this.#tail.dropFile(file);
    this.#segments.dropFirst();
    return file;
  }

  // --- Failures and shutdown

  /** Call this after a fatal error. It ends the waits of `syncTo`. */
  endSyncWaits(): void {
    this.#sync.releaseWaiters();
  }

  /**
   * Call this when another program has shortened a mapped file. Unwritten bytes are given up, appends end, and reads
   * come from the files.
   */
  fileShortened(error: GantryError): void {
    if (this.status.error !== undefined || this.#closed) return;
    this.#tail.truncateTo(0);
    this.wrote = this.committed;
    this.uncommittedSince = 0;
    this.status.fail('shortened', error);
  }

  /** Writes, syncs and closes. `done` gets the error if some bytes may not be durable. */
  close(done: (error: GantryError | undefined) => void): void {
    const finish = (): void => {
      const isWritten = !this.isWriting && this.committed === this.wrote;
      if (this.status.error === undefined && isWritten && this.flushed === this.committed) {
        // As in RocketMQ, a clean stop removes the file that was made ahead.
        this.#segments.allocator.dropAtEnd();
        return this.#end(done, undefined);
      }
      const failure = this.status.error ?? this.writeDelayed;
      // What is written may have been acknowledged, so it is synced even if the rest can't be written.
      const isSyncOver = this.status.error !== undefined || this.flushed === this.committed;
      if (failure !== undefined && !this.isWriting && isSyncOver) return this.#end(done, failure);
      this.commit();
      this.flush();
      this.#clock.soon(finish);
    };
    finish();
  }

  /** Closes a log to which nothing was appended, without a write or a sync. */
  abandon(): void {
    this.#end(() => {}, undefined);
  }

  #end(done: (error: GantryError | undefined) => void, failure: GantryError | undefined): void {
    this.#closed = true;
    this.#tail.truncateTo(0);
    this.#segments.close();
    done(failure);
  }

  #assert(condition: boolean, message: string): void {
    assert(condition, message, this.#deps.failStop);
  }

  // --- What other parts of the store ask

  /** Returns the start of the oldest file. */
  get minimum(): number {
    return this.files[0]?.base ?? this.wrote;
  }

  /**
   * From this offset on, the files hold bytes that this object has written. After a failed sync it is Infinity, since
   * the system may drop unwritten pages.
   */
  get ownFrom(): number {
    return this.status.error === undefined ? this.#ownFrom : Number.POSITIVE_INFINITY;
  }

  /** Tells whether a range is within one file. If not, it can't be a record. */
  isInOneFile(offset: number, length: number): boolean {
    return Math.floor(offset / this.fileSize) === Math.floor((offset + length - 1) / this.fileSize);
  }

  /** Tells whether a write is running in a thread. */
  get isWriting(): boolean {
    return this.#writer.isBusy;
  }

  /**
   * Returns why appended bytes wait for another attempt: their write has failed and will be repeated (see
   * `onWriteDelayed`), or their file could not be made.
   */
  get writeDelayed(): GantryError | undefined {
    const waitsForFile = this.committed < this.wrote && segmentAt(this.files, this.committed)?.ready === false;
    return this.#writer.delayedBy ?? (waitsForFile ? this.#segments.allocator.failure : undefined);
  }

  /** Returns the number of files with bytes that are not written yet. */
  get uncommittedFiles(): number {
    if (this.committed === this.wrote) return 0;
    return Math.floor((this.wrote - 1) / this.fileSize) - Math.floor(this.committed / this.fileSize) + 1;
  }

  /** Tells whether a file is still being made. */
  get makesFiles(): boolean {
    return this.#segments.allocator.isBusy;
  }

  /** Returns the number of written bytes that are not known to be durable. */
  get unflushed(): number {
    return this.committed - this.#sync.flushed;
  }

  get syncing(): boolean {
    return this.#sync.isUnderWay;
  }

  /** Returns for how long the present sync has been running, or 0. */
  get syncingMs(): number {
    return this.#sync.isUnderWay ? this.#clock.monotonic() - this.#sync.startedAt : 0;
  }

  get syncTimes(): Latencies {
    return this.#sync.times;
  }

  /** These return the duration of the last sync in ms, and the number of bytes that it covered. */
  get lastSyncMs(): number {
    return this.#sync.lastMs;
  }
  get lastSyncBytes(): number {
    return this.#sync.lastBytes;
  }

  get isClosed(): boolean {
    return this.#closed;
  }
}

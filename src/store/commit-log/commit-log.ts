// The CommitLog is one log for all topics. This file keeps its bytes and positions. docs/formats/commit-log.md
// describes the files.
//
//         files on disk                                   chunks in memory
//    |-- file --|-- file --|-- file (active) --------|    [ chunk ][ chunk ][ chunk, filling ]
//    minimum                    flushed   committed  ^ the next file is made ahead     wrote
//
//    append   encodes a record straight into the last chunk             wrote     moves
//    commit   writes the new bytes of the chunks to the file            committed moves
//    flush    syncs the file in a thread, one sync at a time            flushed   moves
//
// At all times, flushed <= committed <= wrote (I4). A record never spans two chunks or two files. A filler of at least
// 8 bytes closes each file. Only its first 8 bytes are written; the rest of the file stays empty. Written and
// dispatched chunks stay in memory for readers, within a budget.

import { assert, type Clock, type FailStop, type GantryError, guarded, type Latencies } from '../../common/index.ts';
import { type CopyLane, type FileHandle, removeDurably, type SyncLane, withFile } from '../../io/index.ts';
import { BLANK_BYTES, writeFiller } from '../../message/index.ts';
import {
  BufferedMemory,
  type Chunk,
  cutSegments,
  SegmentFile,
  type SegmentMemory,
  segmentAt,
  zeroBytes,
} from '../segment/index.ts';
import { LogReads, type LogReadsDependencies } from './log-reads.ts';
import { LogSync } from './log-sync.ts';
import { NewFiles, type NewFilesDependencies, succeeds } from './new-files.ts';
import { PageRecycler } from './page-recycler.ts';
import { QueuedWrites } from './queued-writes.ts';
import { Tail } from './tail.ts';

/** After a write that took longer than this, writes go through a thread for a while. */
const SLOW_WRITE_MS = 25;
const ASYNC_AFTER_SLOW_MS = 10_000;

export interface CommitLogDependencies extends NewFilesDependencies, LogReadsDependencies {
  readonly failStop: FailStop;
  files: SegmentFile[];
  /** The end of the log after recovery. */
  end: number;
  /** Runs the syncs. Without it, they share the thread pool with all other disk work. */
  lane?: SyncLane | undefined;
  /** Returns the lane for writes to a slow disk. Without it, they share that pool too. */
  writeLane?: () => SyncLane;
  /** @internal Takes long writes while the loop is busy. */
  copyLane?: CopyLane | undefined;
  /** Holds appended bytes until they are written. The default is the memory of the process. */
  memory?: SegmentMemory;
  /** This many of the newest bytes are never dropped from the page cache. By default nothing is dropped. */
  keptBytes?: number;
  /**
   * Set only with the transient store pool, where senders get their answers before the write. A failed write is then
   * reported here, and tried again at the next commit. Without the pool, a failed write goes to `onWriteFailed`.
   */
  onWriteDelayed?: ((error: GantryError) => void) | undefined;
  /** Whether the log may continue in the file that begins at `base`. If not, the next commit asks again. */
  mayCommitInto: (base: number) => boolean;
  /** Called from the event loop, never within an append. */
  onCommitted: () => void;
  onFlushed: () => void;
  /**
   * Called after a failed write, just before everything above `committed` is dropped. The dropped bytes have been
   * erased from the file.
   */
  onWriteFailed: (error: GantryError) => void;
  /** Called after a failed sync. Nothing above `flushed` will ever count as durable. */
  onSyncFailed: (error: GantryError) => void;
}

export class CommitLog {
  /** The end of the appended bytes. */
  wrote: number;
  /** The end of the bytes written to the files. They may not be durable. */
  committed: number;
  /** Chunks above this offset must stay in memory, since dispatch needs them. */
  dispatched: number;
  /** The time of the oldest append that is not written yet, or 0 if all are. */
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

  /** From this offset on the log consists of DLedger entries. */
  entriesFrom: number = Number.POSITIVE_INFINITY;

  /** Counts the cuts since the start. */
  cuts = 0;

  readonly #deps: CommitLogDependencies;
  readonly #clock: Clock;
  readonly fileSize: number;
  readonly files: SegmentFile[];
  readonly reads: LogReads;
  readonly pages: PageRecycler;
  readonly #memory: SegmentMemory;
  readonly #tail: Tail;
  #writing = false;
  readonly #queued: QueuedWrites | undefined;
  #asyncUntil = 0;
  #delayed: GantryError | undefined;
  #closed = false;
  #isCut = false;
  readonly #newFiles: NewFiles;
  readonly #sync: LogSync;
  #ownFrom: number;

  constructor(deps: CommitLogDependencies) {
    this.#deps = deps;
    this.#clock = deps.clock;
    this.#memory = deps.memory ?? new BufferedMemory();
    this.#tail = new Tail(this.#memory);
    this.fileSize = deps.fileSize;
    this.files = deps.files;
    const onReady = guarded(deps.failStop, () => this.#fileIsReady());
    this.#newFiles = new NewFiles(deps, onReady);
    this.wrote = deps.end;
    this.committed = deps.end;
    this.#sync = new LogSync(deps, this);
    this.reads = new LogReads(deps, this);
    this.pages = new PageRecycler(deps.clock, this, deps.keptBytes ?? 0);
    this.#queued = this.#queuedWrites();
    this.dispatched = deps.end;
    this.#ownFrom = deps.end;
    if (this.files.length === 0) {
      const base = deps.end - (deps.end % this.fileSize);
      this.#addFile(base);
    } else if (this.#last().end === deps.end) {
      this.#addFile(deps.end);
    }
    this.#newFiles.prepare(this.#last().end);
    this.#memory.advance(this.#active(), this.wrote, this.#fileBehind(this.#active()));
  }

  /**
   * From this offset on, the files hold bytes that this object has written. After a failed sync it is Infinity, since
   * the system may drop unwritten pages.
   */
  get ownFrom(): number {
    return this.#sync.failure === undefined ? this.#ownFrom : Number.POSITIVE_INFINITY;
  }

  /** Returns the start of the oldest file. */
  get minimum(): number {
    return this.files[0]?.base ?? this.wrote;
  }

  /** Returns the error of a failed sync, after which the log accepts no more appends. */
  get syncFailure(): GantryError | undefined {
    return this.#sync.failure;
  }

  /** Tells whether another program has shortened a mapped file. Dispatch then stops until the next start. */
  get isCut(): boolean {
    return this.#isCut;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  /**
   * Returns why appended bytes wait for another attempt: their write has failed and will be repeated (see
   * `onWriteDelayed`), or their file could not be made.
   */
  get writeDelayed(): GantryError | undefined {
    const waitsForFile = this.committed < this.wrote && segmentAt(this.files, this.committed)?.ready === false;
    return this.#delayed ?? (waitsForFile ? this.#newFiles.failure : undefined);
  }

  /** Returns the number of files with bytes that are not written yet. */
  get uncommittedFiles(): number {
    if (this.committed === this.wrote) return 0;
    return Math.floor((this.wrote - 1) / this.fileSize) - Math.floor(this.committed / this.fileSize) + 1;
  }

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
      this.#fill(file);
      return this.#chunkFor(this.#active(), size);
    }
    const chunk = this.#tail.current;
    if (chunk !== undefined && chunk.bytes.length - chunk.used >= size) return chunk;
    return this.#chunkFor(file, size);
  }

  /** Tells whether a range is within one file. If not, it can't be a record. */
  isInOneFile(offset: number, length: number): boolean {
    return Math.floor(offset / this.fileSize) === Math.floor((offset + length - 1) / this.fileSize);
  }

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
    if (size + BLANK_BYTES > file.end - this.wrote) this.#fill(file);
    return this.wrote;
  }

  /** Closes the active file with a filler. */
  endFile(): void {
    this.#fill(this.#active());
  }

  /** Appends the first `size` bytes of a buffer from `takeBuffer`, without a copy. Call `makeRoom` first. */
  adopt(bytes: Uint8Array, size: number): void {
    const file = this.#active();
    this.#assert(size <= bytes.length && size + BLANK_BYTES <= file.end - this.wrote, 'bytes are adopted without room');
    const view = new DataView(bytes.buffer);
    this.appended(this.#tail.add({ start: this.wrote, used: 0, bytes, view, file, mapped: false }), size);
  }

  /** Call this after writing `size` bytes into the chunk from `reserve`. It marks them as appended. */
  appended(chunk: Chunk, size: number): void {
    chunk.used += size;
    this.wrote += size;
    if (this.uncommittedSince === 0) this.uncommittedSince = this.#clock.monotonic();
  }

  /**
   * Returns the chunk that holds `offset`, or undefined if it is not in memory. A chunk covers [chunk.start,
   * chunk.start + used).
   */
  chunkAt(offset: number): Chunk | undefined {
    return this.#tail.at(offset);
  }

  /** Writes new bytes to the files. It is called once in each turn of the event loop that appended something. */
  commit(): void {
    if (!this.isHalted) this.#queued?.continue();
    while (!this.isWriting && this.committed < this.wrote && !this.isHalted) {
      const chunk = this.#chunkToCommit();
      if (chunk === undefined || !chunk.file.ready || !this.#deps.mayCommitInto(chunk.file.base)) return;
      const from = this.committed - chunk.start;
      const length = chunk.used - from;
      const position = this.committed - chunk.file.base;
      // Mapped memory is the file itself.
      if (chunk.mapped) {
        this.#advanceCommitted(chunk, from + length);
        continue;
      }
      let handle: FileHandle;
      try {
        handle = chunk.file.handle();
      } catch (error) {
        return this.#writeFailed(error as GantryError);
      }
      if (this.#queued?.begin(handle)) return;
      const started = this.#noteWrite(length);
      if (this.#deps.onWriteDelayed !== undefined || started < this.#asyncUntil) {
        this.#writing = true;
        const written = (error: GantryError | undefined): void => {
          this.#writing = false;
          // The chunk was given up meanwhile, because its file was shortened.
          if (this.committed >= this.wrote) return;
          if (error !== undefined) return this.#writeFailed(error);
          this.#delayed = undefined;
          this.pages.noteWrite(length, 0);
          this.#advanceCommitted(chunk, from + length);
          this.#writeEnded();
        };
        const done = guarded(this.#deps.failStop, written);
        const lane = started < this.#asyncUntil ? this.#deps.writeLane?.() : undefined;
        if (lane?.write === undefined) handle.write(chunk.bytes, from, length, position, done);
        else lane.write(handle, chunk.bytes.subarray(from, from + length), position, done);
        return;
      }
      try {
        handle.writeSync(chunk.bytes, from, length, position);
      } catch (error) {
        return this.#writeFailed(error as GantryError);
      }
      this.pages.noteWrite(length, this.noteSlow(started));
      this.#advanceCommitted(chunk, from + length);
    }
  }

  /** Tells the budget of cold reads of a write that begins. Returns the monotonic time. */
  #noteWrite(length: number): number {
    const now = this.#clock.monotonic();
    if (this.hasSends) {
      this.#deps.reads.wroteAt = now;
      this.#deps.reads.rate.noteSent(length, now);
    }
    this.hasSends = false;
    return now;
  }

  /** Goes on after a write that ran in a thread. */
  #writeEnded(): void {
    if (this.#closed) return;
    this.commit();
    if (this.#sync.isWaitedFor) this.flush();
    this.#deps.onCommitted();
  }

  #queuedWrites(): QueuedWrites | undefined {
    const { clock, copyLane: lane, failStop, keptBytes, onWriteDelayed } = this.#deps;
    // Mapped memory needs no writes, the pool has its own, and the recycler of pages must time them on the loop.
    if (lane === undefined || !(this.#memory instanceof BufferedMemory) || onWriteDelayed || keptBytes)
      return undefined;
    return new QueuedWrites({
      clock,
      failStop,
      lane,
      log: this,
      onHanded: (length) => this.#noteWrite(length),
      onWritten: (chunk, used) => this.#advanceCommitted(chunk, used),
      onEnded: () => this.#writeEnded(),
    });
  }

  /** Tells whether no write is running and none was slow lately. */
  get mayWrite(): boolean {
    return !this.isWriting && this.#clock.monotonic() >= this.#asyncUntil;
  }

  /** Called after a write that began at `started`. Returns its ms. After a slow one, writes go through a thread. */
  noteSlow(started: number): number {
    const now = this.#clock.monotonic();
    const ms = now - started;
    if (ms > SLOW_WRITE_MS) {
      this.#asyncUntil = now + ASYNC_AFTER_SLOW_MS;
      this.slowWrite = { sinceMs: Math.round(this.#clock.now() - ms), ms };
    }
    return ms;
  }

  /** Returns the end of the durable bytes. */
  get flushed(): number {
    return this.#sync.flushed;
  }

  /** Returns the number of written bytes that are not known to be durable. */
  get unflushed(): number {
    return this.committed - this.#sync.flushed;
  }

  /** Tells whether a write is running in a thread. */
  get isWriting(): boolean {
    return this.#writing || this.#queued?.isBusy === true;
  }

  get syncing(): boolean {
    return this.#sync.isUnderWay;
  }

  /** Returns for how long the present sync has been running, or 0. @internal */
  get syncingMs(): number {
    return this.#sync.isUnderWay ? this.#clock.monotonic() - this.#sync.startedAt : 0;
  }

  /** @internal */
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

  /** Frees chunks that are written, dispatched and beyond the tail's budget. */
  trim(): void {
    this.#tail.trim(Math.min(this.committed, this.dispatched));
  }

  /**
   * Truncates the log at a record boundary. On return the bytes from `offset` on are zeros on disk, durably. Everything
   * must be written, and no write or sync may be running.
   */
  truncateTo(offset: number): void {
    const isQuiet = !this.isWriting && !this.#sync.isUnderWay && this.committed === this.wrote;
    this.#assert(isQuiet, 'the log is truncated while it is being written');
    this.#tail.cutTo(offset);
    for (const file of this.files) if (file.end > offset) this.#memory.forget(file);
    this.#newFiles.drop();
    // The first file stays in any case.
    const removedFrom = Math.max(offset, this.minimum + 1);
    this.#newFiles.dropTaken(removedFrom);
    this.#deps.folders.forget(removedFrom);
    cutSegments(this.#deps.fs, this.files, offset, true);
    if (this.files.length === 0 || this.#last().end === offset) this.#addFile(offset - (offset % this.fileSize));
    this.cuts++;
    this.wrote = offset;
    this.committed = offset;
    this.#ownFrom = Math.min(this.#ownFrom, offset);
    this.pages.droppedTo = Math.min(this.pages.droppedTo, offset);
    this.#sync.cutTo(offset);
    this.dispatched = Math.min(this.dispatched, offset);
    this.#newFiles.prepare(this.#last().end);
  }

  /** Tells whether a file is still being made. */
  get makesFiles(): boolean {
    return this.#newFiles.isBusy;
  }

  /** Moves the start of an empty log to `base`. Its file is renamed, so that no crash leaves the store without one. */
  moveTo(base: number): void {
    this.#assert(this.wrote === this.minimum && !this.makesFiles, 'a log is moved that is in use');
    const { fs, folders } = this.#deps;
    this.#newFiles.drop();
    folders.forget(0);
    cutSegments(this.#deps.fs, this.files, this.wrote, true);
    const old = this.#last();
    // The file stays in its folder, since it cannot be renamed onto another disk. But it must leave that of a plain
    // log, where a start would take DLedger's entries for plain records. Only then may it have to be made anew.
    const folder = folders.list.older.includes(old.folder) ? folders.folderFor(base) : old.folder;
    const file = new SegmentFile(fs, folder, base, this.fileSize, true);
    this.#tail.cutTo(0);
    this.#memory.forget(old);
    old.close();
    if (folder === old.folder) fs.rename(old.path, file.path);
    else if (succeeds(() => fs.rename(old.path, file.path))) fs.syncDirectory(old.folder);
    else {
      removeDurably(fs, old.path);
      withFile(fs, file.path, 'create', (handle) => {
        handle.truncateSync(file.size);
        // The next file is made at once, and a start refuses an empty file before another.
        handle.syncSync();
      });
    }
    this.files[0] = file;
    this.cuts++;
    this.wrote = base;
    this.committed = base;
    this.dispatched = base;
    this.#ownFrom = base;
    this.#sync.flushed = base;
    this.#deps.fs.syncDirectory(file.folder);
    folders.add(file);
    this.#newFiles.prepare(file.end);
  }

  /** Ends all writes and syncs, because an invariant is broken. */
  halt(failure: GantryError): void {
    this.#sync.failure = failure;
    this.#clock.soon(() => this.#sync.fail(failure));
  }

  /** Tells whether an invariant of the store is broken. */
  get isHalted(): boolean {
    return this.#sync.failure?.code === 'INVARIANT';
  }

  /** Ends all appends, as a failed sync does. Only the first cause is kept, since later ones follow from it. */
  fail(error: GantryError): void {
    if (this.#sync.failure !== undefined) return;
    this.#sync.fail(error);
    this.#deps.onSyncFailed(error);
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
    this.#memory.forget(file);
    this.#deps.folders.forget(file.base, file.end);
    this.files.shift();
    file.close();
    return file;
  }

  /** Writes, syncs and closes. `done` gets the error if some bytes may not be durable. */
  close(done: (error: GantryError | undefined) => void): void {
    const finish = (): void => {
      const isWritten = !this.isWriting && this.committed === this.wrote;
      if (this.#sync.failure === undefined && isWritten && this.flushed === this.committed) {
        // As in RocketMQ, a clean stop removes the file that was made ahead.
        this.#newFiles.dropAtEnd();
        return this.#end(done, undefined);
      }
      const failure = this.#sync.failure ?? this.writeDelayed;
      // What is written may have been acknowledged, so it is synced even if the rest can't be written.
      const isSyncOver = this.#sync.failure !== undefined || this.flushed === this.committed;
      if (failure !== undefined && !this.isWriting && isSyncOver) return this.#end(done, failure);
      this.commit();
      this.flush();
      this.#clock.soon(finish);
    };
    finish();
  }

  /**
   * Call this when another program has shortened a mapped file. Unwritten bytes are given up, appends end, and reads
   * come from the files.
   */
  fileShortened(error: GantryError): void {
    if (this.#sync.failure !== undefined || this.#closed) return;
    this.#isCut = true;
    this.#tail.cutTo(0);
    this.wrote = this.committed;
    this.uncommittedSince = 0;
    this.fail(error);
  }

  #end(done: (error: GantryError | undefined) => void, failure: GantryError | undefined): void {
    this.#closed = true;
    this.#newFiles.close();
    this.#tail.cutTo(0);
    this.#memory.forget();
    for (const file of this.files) file.close();
    done(failure);
  }

  #assert(condition: boolean, message: string): void {
    assert(condition, message, this.#deps.failStop);
  }

  #last(): SegmentFile {
    return this.files.at(-1)!;
  }

  /** Returns the file that contains `wrote`. */
  #active(): SegmentFile {
    const file = segmentAt(this.files, this.wrote);
    if (file !== undefined) return file;
    return this.#addFile(this.#last().end);
  }

  #fill(file: SegmentFile): void {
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

  #chunkFor(file: SegmentFile, size: number): Chunk {
    const mayMap = this.#tail.isInFiles(this.committed) && this.#deps.mayCommitInto(file.base);
    return this.#tail.add(this.#memory.chunkFor(file, this.wrote, size, mayMap));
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
    this.#memory.advance(chunk.file, this.committed, this.#fileBehind(chunk.file));
  }

  #fileBehind(file: SegmentFile): SegmentFile | undefined {
    return segmentAt(this.files, file.end) ?? this.#newFiles.ahead;
  }

  /**
   * Gives up bytes that could not be written. Nobody was told that they are stored, and they must never come back. So
   * zeros overwrite what reached the file, durably, before any sender gets an answer.
   */
  #writeFailed(error: GantryError): void {
    if (this.#deps.onWriteDelayed !== undefined) {
      this.#delayed = error;
      return this.#deps.onWriteDelayed(error);
    }
    this.#asyncUntil = 0;
    const file = segmentAt(this.files, this.committed)!;
    // Later files need no zeros. Nothing has reached them, since mapped chunks never follow unwritten ones (see
    // Tail.isInFiles).
    const erased = this.#erase(file, Math.min(this.wrote, file.end) - this.committed);
    if (erased) this.#deps.onWriteFailed(error);
    else this.#sync.failure = error;
    this.#tail.cutTo(this.committed);
    this.wrote = this.committed;
    this.uncommittedSince = 0;
    if (!erased) this.#deps.onSyncFailed(error);
  }

  /** Overwrites with zeros what a failed write may have left. Returns false if that is not certain. */
  #erase(file: SegmentFile, length: number): boolean {
    const handle = file.openHandle;
    // The file could not be opened, such as for lack of descriptors, so nothing has reached it.
    if (handle === undefined) return true;
    try {
      try {
        zeroBytes(handle, this.committed - file.base, length);
      } catch (error) {
        // A full disk refuses the zeros only where the file has no disk block. The failed write can't have left
        // anything in such a place.
        if ((error as GantryError).code !== 'DISK_FULL') throw error;
      }
      handle.syncSync();
      return true;
    } catch (error) {
      this.#deps.logger.error(
        `${file.path}: what was written of refused sends may stay: ${(error as GantryError).message}`,
      );
      return false;
    }
  }

  #addFile(base: number): SegmentFile {
    const next = this.#newFiles.take(base);
    this.files.push(next);
    this.#newFiles.prepare(next.end);
    return next;
  }

  /** Continues the writes that waited for a new file. */
  #fileIsReady(): void {
    const active = segmentAt(this.files, this.wrote);
    if (active !== undefined) this.#memory.advance(active, this.wrote, this.#fileBehind(active));
    if (this.committed < this.wrote) {
      this.commit();
      this.#deps.onCommitted();
    }
  }
}

// The store's checkpoint: how far log, queues and index were durable when it was written (docs/formats/store-files.md).
// It is one page of 4096 bytes, rewritten in place by a single write. All fields are in its first sector, which a disk
// writes completely or not at all, so a power failure leaves either the old values or the new ones. Whoever sets a
// field must first have synced what it describes (I5).
//
//   0 physicMsgTimestamp | 8 logicsMsgTimestamp | 16 indexMsgTimestamp | 24 masterFlushedOffset | 32 confirmPhyOffset
//   40 logicsPhysicalOffset | 48 zeros                                              each i64, big-endian
//
// The two logics fields move only when all queues are flushed: once a minute by default, earlier if the log grows fast,
// during a long start, and at the stop.

import { peekI64, viewOf, writeI64 } from '../../../common/index.ts';
import { type Done, type FileHandle, type FileSystem, withFile } from '../../../io/index.ts';
import type { DurableMark } from './durable-mark.ts';

/** The length of the file in bytes. */
export const CHECKPOINT_BYTES = 4096;

/** Loads the mark that belongs to a checkpoint with these values. `values` is undefined if there is no checkpoint. */
type MarkLoader = (values: number[] | undefined) => DurableMark;

/**
 * Holds the six values in memory, and writes their file. The class has the same name in RocketMQ. RocketMQ 4.9 wrote
 * only the first three fields, and 5.1 to 5.3 the first five. A missing field reads 0, which means "not known".
 */
export class StoreCheckpoint {
  /** The store time (ms) of the last message whose CommitLog bytes are synced. */
  physicMsgTimestamp = 0;
  /** The store time (ms) of the last message whose ConsumeQueue unit is synced. */
  logicsMsgTimestamp = 0;
  /** The store time (ms) of the last message in an index file that became full and is synced. */
  indexMsgTimestamp = 0;
  /** How far the master of this replica had synced its log. Only Java brokers set it; Gantry keeps the value. */
  masterFlushedOffset = 0;
  /** The start of the last valid message at the last recovery. In controller mode it is the confirm offset. */
  confirmPhyOffset = 0;
  /** The physical offset of the record that `logicsMsgTimestamp` belongs to; 0 if not known. */
  logicsPhysicalOffset = 0;

  /** Gantry's own mark, which is saved before each checkpoint. */
  readonly mark: DurableMark | undefined;

  readonly path: string;
  readonly #fs: FileSystem;
  readonly #page: Uint8Array;
  #file: FileHandle | undefined;
  #fresh: boolean;
  #writing = false;
  #waiting: Done[] = [];

  private constructor(
    fs: FileSystem,
    path: string,
    page: Uint8Array,
    fresh: boolean,
    loadMark: MarkLoader | undefined,
  ) {
    this.#fs = fs;
    this.path = path;
    this.#page = page;
    this.#fresh = fresh;
    this.physicMsgTimestamp = this.#field(0);
    this.logicsMsgTimestamp = this.#field(8);
    this.indexMsgTimestamp = this.#field(16);
    this.masterFlushedOffset = this.#field(24);
    this.confirmPhyOffset = this.#field(32);
    this.logicsPhysicalOffset = this.#field(40);
    this.mark = loadMark?.(fresh ? undefined : this.values);
  }

  /**
   * Reads the file and writes nothing. Missing fields read 0, and so do values beyond 2^53, which no store can have
   * written. Bytes after the six fields are kept. @throws GantryError IO.
   */
  static load(fs: FileSystem, path: string, loadMark?: MarkLoader): StoreCheckpoint {
    const page = new Uint8Array(CHECKPOINT_BYTES);
    const stat = fs.stat(path);
    if (stat !== undefined) {
      withFile(fs, path, 'read', (file) => file.readSync(page, 0, CHECKPOINT_BYTES, 0));
    }
    return new StoreCheckpoint(fs, path, page, stat === undefined, loadMark);
  }

  /** The six values, in the order of the file. */
  get values(): number[] {
    return [
      this.physicMsgTimestamp,
      this.logicsMsgTimestamp,
      this.indexMsgTimestamp,
      this.masterFlushedOffset,
      this.confirmPhyOffset,
      this.logicsPhysicalOffset,
    ];
  }

  /** Whether the file did not exist when it was loaded, and has not been written since. */
  get isAbsent(): boolean {
    return this.#fresh;
  }

  /**
   * Writes the present values. With `sync` they are durable on return. No asynchronous write may be running, so call
   * this at the start and the stop only. @throws GantryError IO, DISK_FULL.
   */
  flush(sync: boolean): void {
    if (sync) this.mark?.saveSync(this.values);
    const file = this.#open();
    file.writeSync(this.#encode(), 0, CHECKPOINT_BYTES, 0);
    if (!sync) return;
    file.syncSync();
    if (this.#fresh) this.#fs.syncDirectory(this.#folder);
    this.#fresh = false;
  }

  /** Writes and syncs the present values. If a write is running, all calls made meanwhile share the next write. */
  flushAsync(done: Done): void {
    this.#waiting.push(done);
    if (!this.#writing) this.#next();
  }

  /**
   * Writes and syncs the checkpoint after values were lowered. Call it before the data that they covered is changed.
   * Unless a write is running, this blocks, and `done` has run on return.
   */
  takeBack(done: Done): void {
    if (this.#writing) return this.flushAsync(done);
    this.flush(true);
    done(undefined);
  }

  /** Closes the file. Values that were not flushed are lost. */
  close(): void {
    this.mark?.close();
    this.#file?.close();
    this.#file = undefined;
  }

  #next(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#writing = true;
    const finish: Done = (error) => {
      this.#writing = false;
      for (const done of waiting) done(error);
      if (this.#waiting.length > 0 && !this.#writing) this.#next();
    };
    let file: FileHandle;
    try {
      file = this.#open();
    } catch (error) {
      return finish(error as Parameters<Done>[0]);
    }
    const page = this.#encode();
    const write = (): void =>
      file.write(page, 0, CHECKPOINT_BYTES, 0, (error) => {
        if (error !== undefined) return finish(error);
        file.sync((syncError) => {
          if (syncError !== undefined || !this.#fresh) return finish(syncError);
          this.#fs.syncDirectoryLater(this.#folder, (folderError) => {
            if (folderError === undefined) this.#fresh = false;
            finish(folderError);
          });
        });
      });
    const { mark } = this;
    if (mark === undefined) return write();
    // If the mark can't be saved, the next start finds an older one or none. That is safe, unless the mark had to be
    // lowered for a truncation.
    mark.save(this.values, (error) => (error !== undefined && mark.isLowered ? finish(error) : write()));
  }

  #open(): FileHandle {
    this.#file ??= this.#fs.open(this.path, 'create');
    return this.#file;
  }

  get #folder(): string {
    return this.path.slice(0, this.path.lastIndexOf('/'));
  }

  /** Returns a copy of the page with the present values, because the fields may change while it is being written. */
  #encode(): Uint8Array {
    const page = this.#page.slice();
    const view = viewOf(page);
    for (const [i, value] of this.values.entries()) writeI64(view, 8 * i, value);
    return page;
  }

  #field(position: number): number {
    const value = peekI64(viewOf(this.#page), position);
    return Number.isSafeInteger(value) ? value : 0;
  }
}

// Makes the log's next file before it is needed, in a thread. Files are made one at a time, so that a crash never
// leaves a later file beside an unfinished one. RocketMQ calls this AllocateMappedFileService.
//
//   prepare ─► being made (─► filled with zeros) ─► ready ─► take: it joins the log
//                                                        └─► drop: it is removed, even if it is still being made

import { type GantryError, RETRY_MS } from '../../../common/index.ts';
import type { DiskDependencies, Done } from '../../../io/index.ts';
import type { LogFolders } from '../disks/index.ts';
import { SegmentFile, type WarmFiles } from '../segment/index.ts';

export interface SegmentAllocatorDependencies extends DiskDependencies {
  folders: LogFolders;
  /** Each file has this many bytes. */
  fileSize: number;
  /** Writes zeros into files that are made ahead, so that their disk blocks are allocated before the appends. */
  warm?: WarmFiles | undefined;
  /**
   * Whether a new file is created and sized outside its folder, under a temporary name, and then moved in. Otherwise a kill between
   * creating a file and sizing it would leave an empty file in the folder, and Java's DLedger refuses to start with
   * one.
   */
  usesTemporaryName: boolean;
  /** Called after each failed attempt to make a file that the log waits for, or to write bytes of the pool. */
  onWriteDelayed?: ((error: GantryError) => void) | undefined;
}

export class SegmentAllocator {
  readonly #deps: SegmentAllocatorDependencies;
  readonly #onReady: () => void;
  /** The file after the log's last one. */
  #ahead: SegmentFile | undefined;
  /** These files are still to be made. The first one is being made now. */
  readonly #creating: SegmentFile[] = [];
  /** These files were given up while they were being made. */
  readonly #unwanted = new Set<SegmentFile>();
  #closed = false;
  /** Why the last attempt to make a file has failed, if the log waits for that file. */
  failure: GantryError | undefined;

  /** `onReady` is called whenever a new file can be used. */
  constructor(deps: SegmentAllocatorDependencies, onReady: () => void) {
    this.#deps = deps;
    this.#onReady = onReady;
  }

  /** Returns the file after the log's last one, ready or not. */
  get ahead(): SegmentFile | undefined {
    return this.#ahead;
  }

  get isBusy(): boolean {
    return this.#creating.length > 0;
  }

  /** Makes the file that begins at `base`, unless it exists or is being made already. */
  prepare(base: number): void {
    if (this.#ahead?.base !== base) this.#ahead = this.#create(base);
  }

  /** Hands over the file that begins at `base`. It may not be ready yet. */
  take(base: number): SegmentFile {
    const file = this.#ahead?.base === base ? this.#ahead : this.#create(base);
    this.#ahead = undefined;
    return file;
  }

  /**
   * Removes the file that was made ahead. If it is still being made, it is removed when it is finished.
   * @throws GantryError IO.
   */
  drop(): void {
    const ahead = this.#ahead;
    if (ahead === undefined) return;
    this.#ahead = undefined;
    if (ahead.ready) this.#remove(ahead);
    else this.#unwanted.add(ahead);
  }

  /**
   * A truncation may drop files that have joined the log but are still being made. Those from `offset` on are removed
   * as soon as they are finished. If one stayed, it could be made again in another folder, and the log would have it
   * twice.
   */
  dropTaken(offset: number): void {
    for (const file of this.#creating) if (file.base >= offset) this.#unwanted.add(file);
  }

  /** Works like `drop`, when the log is closed. If the file stays, the next start finds it empty. */
  dropAtEnd(): void {
    try {
      this.drop();
    } catch (error) {
      this.#deps.logger.warn(`the file made ahead stays: ${(error as GantryError).message}`);
    }
  }

  /** Ends the making of files. Unwanted ones are still removed. */
  close(): void {
    this.#closed = true;
    this.#deps.warm?.close();
  }

  #create(base: number): SegmentFile {
    const { fs, folders, fileSize } = this.#deps;
    const file = new SegmentFile(fs, folders.folderFor(base), base, fileSize, false);
    if (this.#creating.push(file) === 1) this.#createNext();
    return file;
  }

  /** `untried` holds the folders in which the file has not failed since the last pause. */
  #createNext(untried: readonly string[] = this.#deps.folders.list.writable): void {
    const { warm } = this.#deps;
    const file = this.#creating[0];
    if (file === undefined) return;
    if (this.#unwanted.delete(file)) {
      this.failure = undefined;
      this.#creating.shift();
      return this.#createNext();
    }
    if (this.#closed) return;
    this.#createSized(file, (error) => {
      if (error !== undefined && !this.#unwanted.has(file)) {
        if (!this.#closed) this.#tryAgain(file, error, untried);
      } else if (warm !== undefined && file === this.#ahead) warm.fill(file, () => this.#created(file));
      else this.#created(file);
    });
  }

  /** Tries to create the file again: immediately if another folder is left to try, or else after a pause. */
  #tryAgain(file: SegmentFile, error: GantryError, untried: readonly string[]): void {
    const { fs, clock, logger, folders, onWriteDelayed } = this.#deps;
    const others = untried.filter((folder) => folder !== file.folder);
    const failure = `${file.path} cannot be created (${error.message})`;
    // No trace of the file may remain in this folder, since a start refuses a log that has a file twice.
    if (others.length > 0 && succeeds(() => fs.stat(file.path) && this.#remove(file))) {
      file.placeIn(folders.folderFor(file.base, others));
      logger.error(`${failure}; trying ${file.folder} instead`);
      return this.#createNext(others);
    }
    logger.error(`${failure}; trying again in 1 s`);
    if (file !== this.#ahead) {
      this.failure = error;
      onWriteDelayed?.(error);
    }
    clock.after(RETRY_MS, () => this.#createNext());
  }

  #createSized(file: SegmentFile, done: Done): void {
    const { fs, usesTemporaryName } = this.#deps;
    const temporaryPath = `${file.folder}.next`;
    const inPlace = (): void => fs.createSized(file.path, file.size, done);
    // A temporary file that a crash has left is removed, never reused. If the crash interrupted its rename, some file systems
    // leave it as a hard link to a file of the log.
    if (!usesTemporaryName || !succeeds(() => fs.remove(temporaryPath))) return inPlace();
    fs.createSized(temporaryPath, file.size, (error) => {
      const isMoved = error === undefined && !this.#closed && succeeds(() => fs.rename(temporaryPath, file.path));
      if (isMoved) return fs.syncDirectoryLater(file.folder, done);
      // The rename fails if the folder is the root of its disk, because the temporary file is then on another disk.
      succeeds(() => fs.remove(temporaryPath));
      if (!this.#closed) inPlace();
    });
  }

  #created(file: SegmentFile): void {
    this.failure = undefined;
    if (this.#unwanted.delete(file)) this.#removeUnwanted(file);
    else {
      if (!this.#closed) this.#deps.folders.add(file);
      file.ready = true;
    }
    this.#creating.shift();
    this.#createNext();
    if (file.ready && !this.#closed) this.#onReady();
  }

  #removeUnwanted(file: SegmentFile): void {
    try {
      this.#remove(file);
    } catch (error) {
      this.#deps.logger.error(`${file.path} is not needed and cannot be removed: ${(error as GantryError).message}`);
    }
  }

  /**
   * The removal must be durable: if the file came back after a power failure without the one before it, the log
   * would have a gap.
   */
  #remove(file: SegmentFile): void {
    this.#deps.folders.forget(file.base, file.end);
    this.#deps.fs.remove(file.path);
    this.#deps.fs.syncDirectory(file.folder);
  }
}

export function succeeds(work: () => void): boolean {
  try {
    work();
    return true;
  } catch {
    return false;
  }
}

// With warmMapedFileEnable, this fills the next log file with zeros in the background. A full disk then shows early,
// and later syncs allocate no blocks. The file is then locked in memory. RocketMQ calls this
// DefaultMappedFile#warmMappedFile.

import type { GantryError, Logger } from '../../../common/index.ts';
import type { FileHandle, FileMapper, FileSystem, Mapping } from '../../../io/index.ts';
import type { SegmentFile } from './segment-directory.ts';

const STEP_BYTES = 1024 * 1024;
const PAGE_BYTES = 4096;
/** The file that is being written and the one after it. */
const LOCKED_FILES = 2;

export class WarmFiles {
  readonly #fs: FileSystem;
  readonly #logger: Logger;
  /**
   * Under SYNC_FLUSH a sync follows after this many bytes (flushLeastPagesWhenWarmMapedFile). With 0 there are no
   * syncs.
   */
  readonly #syncBytes: number;
  readonly #zeros: Uint8Array;
  /** It is undefined once no more files are to be locked. */
  #mapper: FileMapper | undefined;
  /** These mappings only hold the locks. Their bytes are never touched. */
  readonly #locked: Mapping[] = [];

  /** Mapped segments lock their own pages, so `locks` is false for them. */
  constructor(fs: FileSystem, logger: Logger, fileSize: number, syncPages: number, locks: boolean) {
    this.#fs = fs;
    this.#logger = logger;
    this.#syncBytes = syncPages * PAGE_BYTES;
    this.#zeros = new Uint8Array(Math.min(STEP_BYTES, fileSize));
    this.#mapper = locks ? fs.mapper : undefined;
    if (locks && this.#mapper === undefined) this.#stopLocking('that needs Linux and the optional package koffi');
  }

  close(): void {
    this.#mapper = undefined;
    for (const mapping of this.#locked.splice(0)) mapping.end();
  }

  /** Fills an unused file. On a full disk it logs that, and leaves the file sparse. */
  fill(file: SegmentFile, done: () => void): void {
    let handle: FileHandle;
    const end = (error: GantryError | undefined): void => {
      if (error !== undefined) this.#logger.warn(`${file.path} is not filled ahead: ${error.message}`);
      const finish = (): void => {
        handle.close();
        done();
      };
      if (error === undefined) this.#lock(handle, file.size, finish);
      else finish();
    };
    try {
      handle = this.#fs.open(file.path, 'write');
    } catch (error) {
      this.#logger.warn(`${file.path} is not filled ahead: ${(error as GantryError).message}`);
      return done();
    }
    let unsynced = 0;
    const step = (position: number): void => {
      const length = Math.min(this.#zeros.length, file.size - position);
      if (length <= 0) return this.#syncBytes > 0 && unsynced > 0 ? handle.sync(end) : end(undefined);
      handle.write(this.#zeros, 0, length, position, (error) => {
        if (error !== undefined) return end(error);
        unsynced += length;
        if (this.#syncBytes === 0 || unsynced < this.#syncBytes) return step(position + length);
        unsynced = 0;
        handle.sync((failure) => (failure === undefined ? step(position + length) : end(failure)));
      });
    };
    step(0);
  }

  #lock(handle: FileHandle, length: number, done: () => void): void {
    if (this.#mapper === undefined) return done();
    if (this.#locked.length === LOCKED_FILES) this.#locked.shift()!.end();
    this.#mapper.map(handle, 0, length, { writable: false, lock: true }, (error, mapping) => {
      const refusal = error?.message ?? mapping?.lockRefusal;
      if (mapping !== undefined) this.#locked.push(mapping);
      if (refusal !== undefined) this.#stopLocking(refusal);
      if (this.#mapper === undefined) this.close();
      done();
    });
  }

  #stopLocking(why: string): void {
    this.#mapper = undefined;
    this.#logger.warn(`warmMapedFileEnable fills new files, but does not lock them in memory: ${why}`);
  }
}

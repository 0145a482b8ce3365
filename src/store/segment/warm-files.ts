// With warmMapedFileEnable, this fills the next log file with zeros in the background. A full disk then shows early,
// and later syncs allocate no blocks. RocketMQ calls this DefaultMappedFile#warmMappedFile.

import type { GantryError, Logger } from '../../common/index.ts';
import type { FileHandle, FileSystem } from '../../io/index.ts';
import type { SegmentFile } from './segment-directory.ts';

const STEP_BYTES = 1024 * 1024;
const PAGE_BYTES = 4096;

export class WarmFiles {
  readonly #fs: FileSystem;
  readonly #logger: Logger;
  /**
   * Under SYNC_FLUSH a sync follows after this many bytes (flushLeastPagesWhenWarmMapedFile). With 0 there are no
   * syncs.
   */
  readonly #syncBytes: number;
  readonly #zeros: Uint8Array;

  constructor(fs: FileSystem, logger: Logger, fileSize: number, syncPages: number) {
    this.#fs = fs;
    this.#logger = logger;
    this.#syncBytes = syncPages * PAGE_BYTES;
    this.#zeros = new Uint8Array(Math.min(STEP_BYTES, fileSize));
  }

  /** Fills an unused file. On a full disk it logs that, and leaves the file sparse. */
  fill(file: SegmentFile, done: () => void): void {
    let handle: FileHandle;
    const end = (error: GantryError | undefined): void => {
      if (error !== undefined) this.#logger.warn(`${file.path} is not filled ahead: ${error.message}`);
      handle?.close();
      done();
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
}

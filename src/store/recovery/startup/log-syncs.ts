// After a crash, the bytes that a start finds in the log may be in the system's memory only. They count as durable once
// synced.

import { syncFile } from '../../../io/index.ts';
import type { LogFolders } from '../../log/disks/index.ts';
import type { SegmentFile } from '../../log/segment/index.ts';

/** Syncs the files of the CommitLog, one after the other, while the log is scanned. */
export class LogSyncs {
  readonly #files: readonly SegmentFile[];
  #from: number;
  #last: Promise<void> = Promise.resolve();
  #stopped = false;

  constructor(files: readonly SegmentFile[]) {
    this.#files = files.slice();
    this.#from = this.#files.length;
  }

  /** Adds the files from index `from` on to those that are synced. */
  also(from: number): void {
    for (const file of this.#files.slice(from, this.#from)) {
      this.#last = this.#last.then(() => (this.#stopped ? undefined : syncFile(file.handle())));
    }
    // `ended` reports the failure. Until somebody calls it, the rejection must not count as unhandled.
    this.#last.catch(() => {});
    this.#from = from;
  }

  /** @throws GantryError IO, DISK_FULL: a sync failed, and nobody knows what the disk holds. */
  ended(): Promise<void> {
    return this.#last;
  }

  /** Waits for all syncs, and makes the names of the files durable too. @throws GantryError IO, DISK_FULL. */
  async finish({ folders }: { folders: LogFolders }): Promise<void> {
    await this.#last;
    folders.sync();
  }

  /** Starts no further sync. Resolves when the running one has ended. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#last.catch(() => {});
  }
}

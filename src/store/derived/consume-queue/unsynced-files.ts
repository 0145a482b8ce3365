// Keeps track of the queue files that were written and not synced yet, for the stores of all kinds of queues. `sync`
// makes them durable, and then the folders of new files.
//
// After a failed sync, the system considers the pages of the file clean, and the next sync would succeed without
// writing them. So every byte of the file is written again immediately, while the system still has it in memory. Until
// that succeeds, no sync of the file can be trusted.

import { attempt, type Clock, type GantryError, mark } from '../../../common/index.ts';
import type { Done, FileHandle, FileSystem } from '../../../io/index.ts';
import type { SegmentFile } from '../../log/segment/index.ts';
import type { QueueFolders } from './queue-folders.ts';

const STEP_BYTES = 256 * 1024;

export interface UnsyncedFilesOptions<Q> {
  fs: FileSystem;
  clock: Clock;
  folders: QueueFolders;
  /** Called when a file was synced. `written` is how far its queue was written when the sync began. */
  onSynced?: (queue: Q, file: SegmentFile, written: number) => void;
}

export class UnsyncedFiles<Q extends { readonly written: number }> {
  readonly #options: UnsyncedFilesOptions<Q>;
  readonly #files = new Map<SegmentFile, Q>();
  /** The files whose sync has failed. */
  readonly #suspect = new Set<SegmentFile>();
  /** The files that `FileSystem.syncMany` has yet to sync. */
  readonly #handedOver = new Set<SegmentFile>();
  /** Rises with each finished sync of a file or folder, and with each sign of life of `FileSystem.syncMany`. */
  synced = 0;
  /** The number of files and folders that the running call has still to sync. */
  left = 0;

  constructor(options: UnsyncedFilesOptions<Q>) {
    this.#options = options;
  }

  /** Call this after a file of `queue` was written. */
  add(file: SegmentFile, queue: Q): void {
    this.#files.set(file, queue);
  }

  /** Forgets a file that is removed, or whose content no longer matters. */
  forget(file: SegmentFile): void {
    this.#files.delete(file);
    this.#handedOver.delete(file);
    this.#suspect.delete(file);
  }

  all(): ReadonlyMap<SegmentFile, Q> {
    return this.#files;
  }

  /**
   * Syncs files and the folders of new files, `lanes` at the same time, so that they share writes to the file system's
   * journal. Whatever fails is tried again by the next call.
   */
  sync(
    files: ReadonlyArray<[SegmentFile, Q]>,
    lanes: number,
    done: Done,
    folders: string[] = this.#takeFolders(),
  ): void {
    this.left = files.length + folders.length;
    if (!this.#syncMany(files, folders, lanes, done)) this.#syncEach(files, folders, lanes, done);
  }

  #takeFolders(): string[] {
    const { dirty } = this.#options.folders;
    const folders = [...dirty];
    dirty.clear();
    return folders;
  }

  /**
   * Returns false unless the disk takes the whole list. If it stops at a removed file, it gets the rest again. Whatever
   * else it leaves undone is synced one by one.
   */
  #syncMany(files: ReadonlyArray<[SegmentFile, Q]>, folders: string[], lanes: number, done: Done): boolean {
    const { fs, onSynced } = this.#options;
    if (fs.syncMany === undefined || this.#suspect.size > 0) return false;
    const written = files.map(([, queue]) => queue.written);
    let at = 0;
    const advance = (count: number): void => {
      this.synced += Math.max(1, count - at);
      this.left -= count - at;
      for (const [i, [file, queue]] of files.slice(at, count).entries()) {
        if (this.#handedOver.delete(file)) onSynced?.(queue, file, written[at + i]!);
      }
      at = count;
    };
    const ended: Done = (error) => {
      const rest = files.slice(at).filter(([file]) => this.#handedOver.delete(file));
      for (const [file, queue] of rest) this.#files.set(file, queue);
      if (error !== undefined && rest.length > 0 && rest[0] === files[at]) {
        mark('one of many syncs has failed');
        this.#failed(rest.shift()![0]);
      }
      const restFolders = folders.slice(Math.max(0, at - files.length));
      if (error === undefined && rest.length < files.length - at) {
        mark('many syncs go on after the removal of a file');
        const isThere = (folder: string): boolean => attempt(() => fs.stat(folder) === undefined) !== true;
        this.sync(rest, lanes, done, restFolders.filter(isThere));
      } else this.#syncEach(rest, restFolders, lanes, (later) => done(error ?? later));
    };
    if (!fs.syncMany([...files.map(([file]) => file.path), ...folders], advance, ended)) return false;
    for (const [file] of files) if (this.#files.delete(file)) this.#handedOver.add(file);
    return true;
  }

  #syncEach(files: ReadonlyArray<[SegmentFile, Q]>, folders: string[], lanes: number, done: Done): void {
    let at = 0;
    let running = 0;
    let firstError: GantryError | undefined;
    this.left = files.length + folders.length;
    const ended: Done = (error) => {
      firstError ??= error;
      running--;
      this.synced++;
      this.left = files.length + folders.length - at + running;
      go();
    };
    const go = (): void => {
      while (running < lanes && at < files.length + folders.length) {
        const entry = files[at];
        const folder = folders[at - files.length];
        at++;
        // The topic of a file may have been deleted meanwhile.
        if (entry !== undefined && !this.#files.has(entry[0])) continue;
        running++;
        if (entry !== undefined) this.#sync(entry[0], entry[1], ended);
        else this.#syncFolder(folder!, ended);
      }
      if (running === 0) done(firstError);
    };
    go();
  }

  #sync(file: SegmentFile, queue: Q, ended: Done): void {
    const { folders, clock, onSynced } = this.#options;
    const { written } = queue;
    this.#files.delete(file);
    let handle: FileHandle;
    try {
      handle = folders.handle(file);
      this.#repair(file, handle);
    } catch (error) {
      this.#files.set(file, queue);
      return clock.soon(() => ended(error as GantryError));
    }
    file.pin();
    handle.sync((error) => {
      file.unpin();
      if (error === undefined) onSynced?.(queue, file, written);
      else {
        this.#files.set(file, queue);
        this.#failed(file, handle);
      }
      ended(error);
    });
  }

  /**
   * A missing folder is not an error: its topic was deleted during the flush, and the next flush syncs the parent
   * folder.
   */
  #syncFolder(folder: string, ended: Done): void {
    const { fs, folders } = this.#options;
    fs.syncDirectoryLater(folder, (error) => {
      if (error !== undefined) folders.dirty.add(folder);
      ended(error);
    });
  }

  #failed(file: SegmentFile, handle?: FileHandle): void {
    this.#suspect.add(file);
    // The next sync tries again, and reports the error.
    attempt(() => this.#repair(file, handle ?? this.#options.folders.handle(file)));
  }

  /**
   * Writes a file again if its last sync has failed.
   * @throws GantryError if that fails. The file must not be synced then, because the sync would report success.
   */
  #repair(file: SegmentFile, handle: FileHandle): void {
    if (!this.#suspect.has(file)) return;
    writeAgain(handle, file.size);
    this.#suspect.delete(file);
  }
}

function writeAgain(handle: FileHandle, length: number): void {
  const step = new Uint8Array(Math.min(length, STEP_BYTES));
  for (let at = 0; at < length; at += step.length) {
    const want = Math.min(step.length, length - at);
    const got = handle.readSync(step, 0, want, at);
    step.fill(0, got);
    handle.writeSync(step, 0, want, at);
  }
}

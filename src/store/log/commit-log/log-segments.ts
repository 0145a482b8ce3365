// Keeps the list of the CommitLog's files: adds one when the log rolls over, and truncates, moves and drops them. The
// files are adjacent and of one size. The next one is always being made ahead (segment-allocator.ts).

import type { GantryError } from '../../../common/index.ts';
import { removeDurably, withFile } from '../../../io/index.ts';
import { SegmentFile, type SegmentMemory, segmentAt, truncateSegments, zeroBytes } from '../segment/index.ts';
import type { CommitLogDependencies } from './dependencies.ts';
import { SegmentAllocator, succeeds } from './segment-allocator.ts';

export class LogSegments {
  readonly allocator: SegmentAllocator;
  readonly #deps: CommitLogDependencies;
  readonly #files: SegmentFile[];
  readonly #memory: SegmentMemory;

  /** `onReady` is called when a new file can be written. */
  constructor(deps: CommitLogDependencies, memory: SegmentMemory, onReady: () => void) {
    this.#deps = deps;
    this.#files = deps.files;
    this.#memory = memory;
    this.allocator = new SegmentAllocator(deps, onReady);
  }

  /** Ensures that a log which ends at `end` has a file for its next byte, and begins to make the one after that. */
  continueAt(end: number): void {
    if (this.#files.length === 0) this.#add(end - (end % this.#deps.fileSize));
    else if (this.#last().end === end) this.#add(end);
    this.allocator.prepare(this.#last().end);
  }

  /** Returns the file for the byte at `offset`. At the end of the last file, it adds the next. */
  fileFor(offset: number): SegmentFile {
    return segmentAt(this.#files, offset) ?? this.#add(this.#last().end);
  }

  /** Lets mapped memory prepare the pages that follow `offset`, which may lie in the next file. */
  mapAhead(file: SegmentFile, offset: number): void {
    this.#memory.advance(file, offset, segmentAt(this.#files, file.end) ?? this.allocator.ahead);
  }

  /** Erases everything from `offset` on, durably. */
  truncateTo(offset: number): void {
    for (const file of this.#files) if (file.end > offset) this.#memory.forget(file);
    this.allocator.drop();
    // The first file stays in any case.
    const removedFrom = Math.max(offset, (this.#files[0]?.base ?? offset) + 1);
    this.allocator.dropTaken(removedFrom);
    this.#deps.folders.forget(removedFrom);
    truncateSegments(this.#deps.fs, this.#files, offset, true);
  }

  /**
   * Renames the file of a log that begins and ends at `end`, so that no crash leaves the store without one. `onMoved`
   * is called before the rename is synced, since the log has moved even if that sync fails.
   */
  move(end: number, base: number, onMoved: () => void): void {
    const { fileSize, folders, fs } = this.#deps;
    this.allocator.drop();
    folders.forget(0);
    truncateSegments(fs, this.#files, end, true);
    const old = this.#last();
    // The file stays in its folder, since it cannot be renamed onto another disk. But it must leave that of a plain
    // log, where a start would take DLedger's entries for plain records. Only then may it have to be made again.
    const folder = folders.list.older.includes(old.folder) ? folders.folderFor(base) : old.folder;
    const file = new SegmentFile(fs, folder, base, fileSize, true);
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
    this.#files[0] = file;
    onMoved();
    fs.syncDirectory(file.folder);
    folders.add(file);
    this.allocator.prepare(file.end);
  }

  /** Closes the oldest file, and takes it off the list. */
  dropFirst(): void {
    const file = this.#files[0]!;
    this.#memory.forget(file);
    this.#deps.folders.forget(file.base, file.end);
    this.#files.shift();
    file.close();
  }

  /** Overwrites with zeros what a failed write may have left. Returns false if that is not certain. */
  erase(from: number, to: number): boolean {
    // Later files need no zeros. Nothing has reached them, since mapped chunks never follow unwritten ones (see
    // Tail.isInFiles).
    const file = segmentAt(this.#files, from)!;
    const handle = file.openHandle;
    // The file could not be opened, such as for lack of descriptors, so nothing has reached it.
    if (handle === undefined) return true;
    try {
      try {
        zeroBytes(handle, from - file.base, Math.min(to, file.end) - from);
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

  close(): void {
    this.allocator.close();
    this.#memory.forget();
    for (const file of this.#files) file.close();
  }

  #last(): SegmentFile {
    return this.#files.at(-1)!;
  }

  #add(base: number): SegmentFile {
    const next = this.allocator.take(base);
    this.#files.push(next);
    this.allocator.prepare(next.end);
    return next;
  }
}

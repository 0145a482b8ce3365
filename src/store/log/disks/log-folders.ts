// Keeps the folders of an open log: chooses one for each new file, and records in a note (folder-note.ts) which of them
// have files. RocketMQ calls this MultiPathMappedFileQueue.
//
// Two rules hold: every file that the note names exists, and every folder with records is in the note. So a file is
// entered in the note after it exists durably and before it is used, and is taken out before it is removed. The note
// names only one file of each folder. It is saved, on the event loop, only when a folder gets its first file or loses
// the named one.

import { GantryError, shellWord } from '../../../common/index.ts';
import { type DiskDependencies, makeDirectoryDurably } from '../../../io/index.ts';
import type { SegmentFile } from '../segment/index.ts';
import { allFolders, type FolderList, folderToWrite, hasSeveralFolders } from './folder-list.ts';
import { folderNoteFile, writeFolderNote } from './folder-note.ts';
import { type FolderUsage, statFolder, usageOfFolders } from './folder-usage.ts';

export interface LogFoldersDependencies extends DiskDependencies {
  root: string;
  list: FolderList;
  fileSize: number;
  /**
   * Returns two limits for the used fraction of a disk. Above `forced`, old files are removed early; above `full`,
   * sends are refused.
   */
  limits: () => { forced: number; full: number };
}

export class LogFolders {
  readonly list: FolderList;
  readonly #deps: LogFoldersDependencies;
  readonly #isSeveral: boolean;
  /** Holds the folder of each file by the file's first offset. */
  readonly #folderAt = new Map<number, string>();
  /** Holds what the note says. It is empty if the note could not be saved. */
  #noted = new Map<string, number>();

  constructor(deps: LogFoldersDependencies) {
    this.list = deps.list;
    this.#deps = deps;
    this.#isSeveral = hasSeveralFolders(deps.list);
  }

  /** Returns the folders that get new files, as a list with commas. */
  get name(): string {
    return this.list.writable.join(',');
  }

  /** Makes the folders, and notes the files that a start has found. @throws GantryError IO, DISK_FULL. */
  open(files: readonly SegmentFile[]): void {
    const { fs, root } = this.#deps;
    for (const folder of this.list.writable) {
      makeDirectoryDurably(fs, folder);
      if (!files.some((file) => file.folder === folder)) this.#prepareNew(folder);
    }
    if (!this.#isSeveral) return folderNoteFile(fs, root).remove();
    // A killed process may have made or removed a file without syncing its folder. A power failure could undo that
    // after other folders have changed, and leave a gap or the same file twice.
    this.sync();
    this.#folderAt.clear();
    for (const { base, folder } of files) this.#folderAt.set(base, folder);
    this.#save();
  }

  /** On btrfs each sync would leave a new extent, and the blocks that it replaces would stay taken. */
  #prepareNew(folder: string): void {
    const { fs, logger } = this.#deps;
    if (fs.writeInPlace?.(folder) !== false) return;
    const remedy = `run: chattr +C ${shellWord(folder)}`;
    logger.warn(`${folder} is on btrfs with copy-on-write, where the log can take three times its size; ${remedy}`);
  }

  /** Makes the names of all files durable. @throws GantryError IO. */
  sync(): void {
    const { fs } = this.#deps;
    for (const folder of allFolders(this.list)) if (fs.stat(folder)) fs.syncDirectory(folder);
  }

  /**
   * Returns the folder for a new file. As in RocketMQ, folders above the limit `forced` are left out, unless all are
   * above it. Unlike RocketMQ, Gantry then prefers those that are not above `full`, and it leaves out a folder that has
   * vanished. The folder is chosen among `writable`.
   */
  folderFor(base: number, writable: readonly string[] = this.list.writable): string {
    const { fs, fileSize, limits } = this.#deps;
    if (writable.length === 1) return writable[0]!;
    const { forced, full } = limits();
    const present = writable.filter((folder) => statFolder(fs, folder)?.isDirectory);
    const upTo = (limit: number): string[] => present.filter((folder) => fs.usedFraction(folder) <= limit);
    const folders = [upTo(Math.min(forced, full)), upTo(full), present].find((some) => some.length > 0);
    return folderToWrite(folders ?? writable, base, fileSize);
  }

  /** Call this when a file exists durably, before anything is written into it. */
  add({ base, folder }: SegmentFile): void {
    if (!this.#isSeveral) return;
    this.#folderAt.set(base, folder);
    if (!this.#noted.has(folder)) this.#save();
  }

  /** Call this before the files that begin in [from, to) are removed or renamed. */
  forget(from: number, to: number = Number.POSITIVE_INFINITY): void {
    const isGone = (base: number): boolean => from <= base && base < to;
    for (const base of this.#folderAt.keys()) if (isGone(base)) this.#folderAt.delete(base);
    if ([...this.#noted.values()].some(isGone)) this.#save();
  }

  /** Measures each folder. Returns undefined for a log in one folder. */
  usage(): FolderUsage[] | undefined {
    return usageOfFolders(this.#deps.fs, this.list, [...this.#folderAt.values()]);
  }

  /**
   * Saves the note. If that fails, as on a full disk, the note is removed instead. Retention must still be able to
   * remove files, and the next start would be refused if the old note named one of them.
   */
  #save(): void {
    const { fs, clock, root } = this.#deps;
    const newest = new Map<string, number>();
    for (const [base, folder] of this.#folderAt) newest.set(folder, Math.max(base, newest.get(folder) ?? 0));
    const note = { root, savedMs: clock.now(), ...this.list, files: Object.fromEntries(newest) };
    const isSaved = this.#attempt(() => writeFolderNote(fs, root, note));
    this.#noted = isSaved ? newest : new Map();
    if (!isSaved) this.#attempt(() => folderNoteFile(fs, root).remove());
  }

  #attempt(change: () => void): boolean {
    try {
      change();
      return true;
    } catch (error) {
      if (!(error instanceof GantryError) || error.code === 'INVARIANT') throw error;
      const effect = 'until the next file of the log is made, a start may misjudge a folder without files';
      this.#deps.logger.warn(`the folders of the log cannot be noted (${error.message}); ${effect}`);
      return false;
    }
  }
}

// The file gantry/log-folders.json names one file of the log for each folder that has any. A disk that is not mounted
// looks like an empty folder, and only this note tells the two apart (docs/formats/store-files.md). Nothing is marked
// in the folders themselves, because RocketMQ refuses to start if they hold other files.
//
// The file is a `FolderNote` with `"version":1`, and its three lists are the folders of the last run. A start is
// refused if a named file lies in no folder, and its folder has no log files or is not in the settings. `files` is
// ignored if another broker has run since.

import { type FileSystem, StateFile } from '../../../io/index.ts';
import type { FolderList } from './folder-list.ts';

export interface FolderNote extends FolderList {
  /**
   * The store that the note belongs to. The tools check it, so that they don't open the original's log when they work
   * on a copy of the store.
   */
  readonly root: string;
  readonly savedMs: number;
  /** Holds, for each folder with files, the offset at which one of them begins. */
  readonly files: Readonly<Record<string, number>>;
}

export function folderNotePath(root: string): string {
  return `${root}/gantry/log-folders.json`;
}

export function folderNoteFile(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, folderNotePath(root), 'never');
}

/** Returns undefined if there is no note, or a corrupt one. @throws GantryError IO. */
export function readFolderNote(
  fs: FileSystem,
  root: string,
  corrupt = (_problem: string): void => {},
): FolderNote | undefined {
  const isPaths = (list: unknown): boolean => Array.isArray(list) && list.every((path) => typeof path === 'string');
  return folderNoteFile(fs, root).load((text) => {
    const note = JSON.parse(text);
    const hasPaths = [note.writable, note.readOnly, note.older, [note.root]].every(isPaths) && note.writable.length > 0;
    const hasNumbers = [note.savedMs, ...Object.values(note.files)].every(Number.isFinite);
    if (note.version !== 1 || !hasPaths || !hasNumbers) throw new Error('it is not of version 1');
    return note;
  }, corrupt);
}

/** Replaces the note atomically and durably. @throws GantryError IO, DISK_FULL. */
export function writeFolderNote(fs: FileSystem, root: string, note: FolderNote): void {
  folderNoteFile(fs, root).save(JSON.stringify({ version: 1, ...note }));
}

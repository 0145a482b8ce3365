// Measures the folders of a log and their disks, for a broker and for the tools.

import { GantryError } from '../../../common/index.ts';
import type { FileStat, FileSystem } from '../../../io/index.ts';
import { type FolderList, hasSeveralFolders } from './folder-list.ts';

/** Describes one folder of the log and its disk. */
export interface FolderUsage {
  readonly path: string;
  readonly isWritable: boolean;
  readonly exists: boolean;
  readonly files: number;
  /** The used fraction of the partition and its bytes. They are undefined if the system does not report them. */
  readonly used: number | undefined;
  readonly totalBytes: number | undefined;
  /** Folders on one partition have the same number. It is undefined if the system does not report it. */
  readonly device: number | undefined;
}

/** `ofFiles` holds the folder of each file. Returns undefined for a log in one folder. */
export function usageOfFolders(
  fs: FileSystem,
  list: FolderList,
  ofFiles: readonly string[],
): FolderUsage[] | undefined {
  if (!hasSeveralFolders(list)) return undefined;
  const { writable, readOnly, older } = list;
  const known = (value: number): number | undefined => (value < 0 ? undefined : value);
  return [...writable, ...readOnly, ...older.filter((folder) => ofFiles.includes(folder))].map((path) => {
    const stat = statFolder(fs, path);
    return {
      path,
      isWritable: writable.includes(path),
      exists: stat !== undefined,
      files: ofFiles.filter((folder) => folder === path).length,
      used: known(fs.usedFraction(path)),
      totalBytes: known(fs.partitionBytes(path)),
      device: stat?.device,
    };
  });
}

/** A folder on a broken disk is treated as missing. */
export function statFolder(fs: FileSystem, folder: string): FileStat | undefined {
  try {
    return fs.stat(folder);
  } catch (error) {
    if (!(error instanceof GantryError) || error.code === 'INVARIANT') throw error;
    return undefined;
  }
}

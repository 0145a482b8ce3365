// Turns the settings into the list of folders in which the CommitLog is stored. Each folder may be on a disk of its
// own.

import { GantryError } from '../../../common/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';

export interface FolderList {
  /** New files are made in these folders. They are sorted, and there is at least one. */
  readonly writable: readonly string[];
  /** These folders get no new files. The files that they have are read, completed and removed like all others. */
  readonly readOnly: readonly string[];
  /**
   * A store that was switched to DLedger keeps its older, plain log in these folders. The list is empty without
   * DLedger.
   */
  readonly older: readonly string[];
}

export type FolderSettings = {
  readonly [Key in 'storePathCommitLog' | 'storePathDLedgerCommitLog' | 'readOnlyCommitLogStorePaths']?:
    | MessageStoreConfig[Key]
    | undefined;
};

/** Splits a list at its commas. Spaces around a path, slashes at its end, and repeated paths are ignored. */
function splitFolders(list: string | null | undefined): string[] {
  const paths = (list ?? '').split(',').map((path) => path.trim().replace(/(?<=[^:])\/+$/, ''));
  return [...new Set(paths)].filter((path) => path !== '');
}

/**
 * `ledgerFolder` is given for a DLedger log. Unlike RocketMQ, which reads readOnlyCommitLogStorePaths only if
 * storePathCommitLog has a comma, Gantry always reads it.
 * @throws GantryError CONFIG_VALUE if no folder is left for new files.
 */
export function folderListOf(root: string, settings: FolderSettings, ledgerFolder: string | undefined): FolderList {
  const orDefault = (list: string[], folder: string): string[] => (list.length > 0 ? list : [folder]);
  const plain = orDefault(splitFolders(settings.storePathCommitLog), `${root}/commitlog`);
  const readOnly = splitFolders(settings.readOnlyCommitLogStorePaths).sort();
  const listOf = (folders: string[], readOnly: string[], older: string[]): FolderList => {
    const writable = folders.filter((folder) => !readOnly.includes(folder)).sort();
    if (writable.length > 0) return { writable, readOnly, older };
    throw new GantryError(
      'CONFIG_VALUE',
      `readOnlyCommitLogStorePaths names every folder of the log (${folders.join(', ')}); leave one for new files`,
    );
  };
  if (ledgerFolder === undefined) return listOf(plain, readOnly, []);
  const entries = orDefault(splitFolders(settings.storePathDLedgerCommitLog), `${ledgerFolder}/data`);
  // As in RocketMQ, the read-only folders belong to the plain log if only that log has several folders.
  if (plain.length > 1 && entries.length === 1) return listOf(entries, [], [...new Set([...plain, ...readOnly])]);
  return listOf(
    entries,
    readOnly.filter((folder) => !plain.includes(folder)),
    plain,
  );
}

export function allFolders({ writable, readOnly, older }: FolderList): string[] {
  return [...writable, ...readOnly, ...older];
}

export function hasSeveralFolders({ writable, readOnly, older }: FolderList): boolean {
  return writable.length + readOnly.length > 1 || older.length > 1;
}

/** Returns the folder for the file that begins at `base`. As in RocketMQ, the folders take turns. */
export function folderToWrite(folders: readonly string[], base: number, fileSize: number): string {
  return folders[Math.floor(base / fileSize) % folders.length]!;
}

// Retention removes only completed files of the log, and never the last one. So a disk must hold at least two.

import { dirname } from 'node:path';
import type { Settings } from '../common/config/index.ts';
import { attempt, bytesText } from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import { resolveFolders } from './log-folders.ts';

type Disk = Pick<FileSystem, 'stat' | 'partitionBytes'>;

/** The size that is suggested lets a disk hold at least this many files. */
const SUGGESTED_FILES = 16;

export function warningsOfSmallDisk(fs: Disk, settings: Settings, store: string): string[] {
  const fileBytes = settings.number('mappedFileSizeCommitLog');
  const key = settings.value('enableDLegerCommitLog') === true ? 'storePathDLedgerCommitLog' : 'storePathCommitLog';
  const folders = resolveFolders(settings.text(key))?.split(',') ?? [`${store}/commitlog`];
  return folders.flatMap((folder) => {
    const diskBytes = diskBytesAt(fs, folder);
    if (diskBytes <= 0 || diskBytes > 2 * fileBytes) return [];
    const suggested = 2 ** Math.floor(Math.log2(diskBytes / SUGGESTED_FILES));
    return (
      `the disk of ${folder} has ${bytesText(diskBytes)}, too little for two log files of ${bytesText(fileBytes)}, so ` +
      `retention cannot free it once it is full: enlarge it, or begin a new store with mappedFileSizeCommitLog=${suggested}`
    );
  });
}

function diskBytesAt(fs: Disk, path: string): number {
  const isThere = attempt(() => fs.stat(path)) !== undefined || dirname(path) === path;
  return isThere ? fs.partitionBytes(path) : diskBytesAt(fs, dirname(path));
}

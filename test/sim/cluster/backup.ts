// Backups of a store, and ways to get one back.

import { type MemoryFileSystem, readWhole, writeWhole } from '../../../src/io/index.ts';
import { ROOT } from '../engine.ts';

const ORIGIN_FILE = `${ROOT}/gantry/replica`;

/** The content of each file by its path. An empty backup stands for a new disk. */
export type Backup = ReadonlyMap<string, Uint8Array>;

export function backupOf(fs: MemoryFileSystem, folder: string = ROOT): Backup {
  const paths = fs.list(folder).map((name) => `${folder}/${name}`);
  return new Map(
    paths.flatMap((path) => (fs.stat(path)!.isDirectory ? [...backupOf(fs, path)] : [[path, readWhole(fs, path)!]])),
  );
}

/** A `copy` makes new files. After the rollback to a `snapshot` of the disk, a replica can't tell that from a restart. */
export function restore(fs: MemoryFileSystem, backup: Backup, how: 'copy' | 'snapshot'): void {
  const keepsOrigin = how === 'snapshot' && fs.stat(ORIGIN_FILE) !== undefined;
  if (keepsOrigin) fs.rename(ORIGIN_FILE, '/origin');
  fs.removeTree(ROOT);
  fs.makeDirectory(`${ROOT}/gantry`);
  for (const [path, bytes] of backup) {
    fs.makeDirectory(path.slice(0, path.lastIndexOf('/')));
    writeWhole(fs, path, bytes);
  }
  if (keepsOrigin) fs.rename('/origin', ORIGIN_FILE);
  fs.settle();
}

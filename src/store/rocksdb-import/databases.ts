// Finds and removes the databases that a broker imports. It only looks at files, so it needs no RocksDB library.

import type { FileSystem } from '../../io/index.ts';

/** The database of the index, the timed messages and the open transactions. */
export const ROWS_FOLDER = 'rocksdbstore';
/** The database of the unfinished pops. */
export const POPS_FOLDER = 'kvStore';

const BOOKKEEPING = /^(CURRENT|IDENTITY|LOCK|LOG|MANIFEST|OPTIONS)/;
const IMPORTED = '.imported';

/** The folder alone proves nothing: a Java broker creates an empty database even if no setting asks for it. */
export function holdsRows(fs: FileSystem, root: string, folder: string = ROWS_FOLDER): boolean {
  const path = `${root}/${folder}`;
  return fs.list(path).some((name) => !BOOKKEEPING.test(name) && (fs.stat(`${path}/${name}`)?.size ?? 0) > 0);
}

/** The folder is renamed first, so that no crash leaves a part of a database under its name. @throws GantryError IO */
export function removeDatabase(fs: FileSystem, root: string, folder: string): void {
  fs.removeTree(`${root}/${folder}${IMPORTED}`);
  fs.rename(`${root}/${folder}`, `${root}/${folder}${IMPORTED}`);
  fs.syncDirectory(root);
  fs.removeTree(`${root}/${folder}${IMPORTED}`);
}

/** Finishes the removals that a crash has interrupted. @throws GantryError IO */
export function removeLeftOvers(fs: FileSystem, root: string): void {
  for (const name of fs.list(root)) {
    if (name === ROWS_FOLDER + IMPORTED || name === POPS_FOLDER + IMPORTED) fs.removeTree(`${root}/${name}`);
  }
}

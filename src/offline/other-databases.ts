// Finds and checks the RocksDB databases that hold neither queues nor tables: `rocksdbstore` (index, timer and
// transactions) and `kvStore` (pops under way).

import { errorText } from '../common/index.ts';
import { type Database, isDatabase, openDatabase } from '../io/rocksdb/index.ts';
import { holdsRows, ROWS_FOLDER } from '../store/index.ts';
import type { StoreDirectory } from './store-directory.ts';
import { type Fault, isLibraryMissing } from './verify/index.ts';

/** Returns the folders of those databases that the store uses. */
export function otherDatabases({ fs, root }: StoreDirectory): string[] {
  const names = [holdsRows(fs, root) && ROWS_FOLDER, isDatabase(fs, `${root}/kvStore`) && 'kvStore'];
  return names.filter(Boolean).map((name) => `${root}/${name}`);
}

/** Reads every row, so that RocksDB checks the checksum of every block. */
export async function checkOtherDatabases(store: StoreDirectory): Promise<{ faults: Fault[]; notes: string[] }> {
  const faults: Fault[] = [];
  const notes: string[] = [];
  for (const path of otherDatabases(store)) {
    try {
      await readDatabase(store, path, (database) => {
        for (const family of database.families) database.scanSync(family, {}, () => true);
      });
    } catch (error) {
      if (isLibraryMissing(error)) notes.push(`not checked: ${error.message}`);
      else faults.push(store.fault(path, errorText(error).replace(` in ${path}`, '')));
    }
  }
  return { faults, notes };
}

export async function readDatabase(
  store: StoreDirectory,
  path: string,
  read: (database: Database) => void,
): Promise<void> {
  const database = openDatabase({ fs: store.writableFs }, path, { families: {}, readOnly: true, neededBy: path });
  try {
    read(database);
  } finally {
    await database.close();
  }
}

// Rows as the manifests of golden stores list them.

import type { FileSystem } from '../index.ts';
import { type Database, hasRocksDbLibrary, openDatabase, WriteBatch } from './index.ts';

/** By column family: key and value in hex. */
export type HexRows = Record<string, ReadonlyArray<readonly string[]>>;

/** Options for a test of the real library. */
export function withLibrary(): { skip: string | false } {
  return { skip: !hasRocksDbLibrary() && 'the RocksDB library is not installed here' };
}

/** Replaces whatever is at `path` by a durable database with these rows. */
export async function loadRows(fs: FileSystem, path: string, rows: HexRows): Promise<void> {
  fs.removeTree(path);
  const families = Object.fromEntries(Object.keys(rows).map((name) => [name, {}]));
  const database = openDatabase({ fs }, path, { families, neededBy: 'this test' });
  const batch = new WriteBatch();
  for (const [name, list] of Object.entries(rows)) {
    for (const [key, value] of list) {
      batch.put(database.family(name), Buffer.from(key!, 'hex'), Buffer.from(value!, 'hex'));
    }
  }
  database.writeSync(batch, 'synced');
  await database.close();
}

export function rowsOf(database: Database): HexRows {
  const all: HexRows = {};
  for (const family of database.families) {
    const rows: string[][] = [];
    database.scanSync(family, {}, (key, value) => rows.push([key.toString('hex'), value.toString('hex')]) > 0);
    all[family.name] = rows;
  }
  return all;
}

export async function readRows(fs: FileSystem, path: string): Promise<HexRows> {
  const database = openDatabase({ fs }, path, { families: {}, readOnly: true, neededBy: 'this test' });
  try {
    return rowsOf(database);
  } finally {
    await database.close();
  }
}

// Opens a database, and decides what happens if its files are missing or its write-ahead log (WAL) is damaged.

import { type Clock, GantryError } from '../../common/index.ts';
import { type Database, type DatabaseOptions, databaseError } from '../database/index.ts';
import { type FileSystem, makeDirectoryDurably, readWhole, saveDurably } from '../index.ts';
import { type Library, requireRocksDbLibrary } from './native/library.ts';
import { NativeEngine } from './native/native-engine.ts';
import { OrderedDatabase } from './ordered-database.ts';

/**
 * Opens or creates a database with RocksDB's library, unless `fs` provides its own engine, as the disk in memory does.
 * The library can only reach the machine's disk.
 * @throws GantryError CONFIG_UNSUPPORTED if the library is missing. Its text names `neededBy`, such as a setting.
 */
export function openDatabase(
  { fs }: { fs: FileSystem; clock?: Clock },
  path: string,
  options: DatabaseOptions & { neededBy: string },
): Database {
  // A missing library must be reported before a folder is created.
  if (fs.openDatabase === undefined) requireRocksDbLibrary(options.neededBy);
  const exists = isDatabase(fs, path);
  if (!exists) {
    // Refuse a folder that has data but no CURRENT: RocksDB would start afresh and delete the tables.
    if (fs.list(path).some((name) => /\.(sst|log)$/.test(name))) {
      throw databaseError('STORE_DAMAGED', path, 'it has data, but its file CURRENT is missing');
    }
    if (options.readOnly) throw databaseError('IO', path, 'there is no such database');
    makeDirectoryDurably(fs, path);
  }
  const engine =
    fs.openDatabase?.(fs, path, options) ??
    openNative(fs, requireRocksDbLibrary(options.neededBy), path, options, exists);
  return new OrderedDatabase(path, engine, options);
}

function openNative(
  fs: FileSystem,
  library: Library,
  path: string,
  options: DatabaseOptions,
  exists: boolean,
): NativeEngine {
  const { damageLogger, readOnly } = options;
  if (damageLogger === undefined) return new NativeEngine(library, path, options, exists, 'kPointInTimeRecovery');
  try {
    return new NativeEngine(library, path, options, exists, 'kTolerateCorruptedTailRecords');
  } catch (error) {
    if (!(error instanceof GantryError) || error.code !== 'STORE_DAMAGED') throw error;
    // This throws if the damage is not in the WAL.
    const reader = new NativeEngine(library, path, { ...options, readOnly: true }, exists, 'kSkipAnyCorruptedRecords');
    const text = `${error.message}, in its write-ahead log. The changes in the corrupt block are lost`;
    damageLogger.error(readOnly ? text : `${text}; the log is kept in ${path}.damaged-wal`, { code: error.code });
    if (readOnly) return reader;
    void reader.close();
    makeDirectoryDurably(fs, `${path}.damaged-wal`);
    for (const name of fs.list(path).filter((file) => file.endsWith('.log'))) {
      saveDurably(fs, `${path}.damaged-wal/${name}`, readWhole(fs, `${path}/${name}`)!);
    }
    return new NativeEngine(library, path, options, exists, 'kSkipAnyCorruptedRecords');
  }
}

export function isDatabase(fs: FileSystem, path: string): boolean {
  return fs.stat(`${path}/CURRENT`) !== undefined;
}

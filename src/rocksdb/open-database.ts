import { type Clock, GantryError } from '../common/index.ts';
import {
  type FileSystem,
  MemoryFileSystem,
  makeDirectoryDurably,
  nodeFileSystem,
  readWhole,
  saveDurably,
} from '../io/index.ts';
import type { Database, DatabaseOptions } from './database.ts';
import { databaseError } from './engine.ts';
import { type Library, requireRocksDbLibrary } from './native/library.ts';
import { NativeEngine } from './native/native-engine.ts';
import { OrderedDatabase } from './ordered-database.ts';
import { SimulatedEngine } from './simulated/simulated-engine.ts';

/**
 * Opens or creates a database: with the library on the real disk, and as a simulation on any other.
 * @throws GantryError CONFIG_UNSUPPORTED if the library is missing. Its text names `neededBy`, such as a setting.
 */
export function openDatabase(
  { fs }: { fs: FileSystem; clock?: Clock },
  path: string,
  options: DatabaseOptions & { neededBy: string },
): Database {
  const library = isRealDisk(fs) ? requireRocksDbLibrary(options.neededBy) : undefined;
  const exists = isDatabase(fs, path);
  if (!exists) {
    // RocksDB would start afresh and delete the tables.
    if (fs.list(path).some((name) => /\.(sst|log)$/.test(name))) {
      throw databaseError('STORE_DAMAGED', path, 'it has data, but its file CURRENT is missing');
    }
    if (options.readOnly) throw databaseError('IO', path, 'there is no such database');
    makeDirectoryDurably(fs, path);
  }
  const engine = library ? openNative(fs, library, path, options, exists) : new SimulatedEngine(fs, path, options);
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
    const text = `${error.message}, in its write-ahead log. The changes in the damaged block are lost`;
    damageLogger.error(readOnly ? text : `${text}; the log is kept in ${path}.damaged-wal`, { code: error.code });
    if (readOnly) return reader;
    void reader.close();
    makeDirectoryDurably(fs, `${path}.damaged-wal`);
    for (const name of fs.list(path).filter((file) => file.endsWith('.log')))
      saveDurably(fs, `${path}.damaged-wal/${name}`, readWhole(fs, `${path}/${name}`)!);
    return new NativeEngine(library, path, options, exists, 'kSkipAnyCorruptedRecords');
  }
}

export function isDatabase(fs: FileSystem, path: string): boolean {
  return fs.stat(`${path}/CURRENT`) !== undefined;
}

/** Also sees through a wrapper: only the real disk has the machine's root folder. */
function isRealDisk(fs: FileSystem): boolean {
  if (fs instanceof MemoryFileSystem) return false;
  if (fs.stat === nodeFileSystem.stat) return true;
  const [root, realRoot] = [fs.stat('/'), nodeFileSystem.stat('/')];
  return root?.id === realRoot?.id && root?.modifiedMs === realRoot?.modifiedMs;
}

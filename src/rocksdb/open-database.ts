import type { Clock } from '../common/index.ts';
import { type FileSystem, MemoryFileSystem, makeDirectoryDurably, nodeFileSystem } from '../io/index.ts';
import type { Database, DatabaseOptions } from './database.ts';
import { databaseError } from './engine.ts';
import { requireRocksDbLibrary } from './native/library.ts';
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
  const engine = library ? new NativeEngine(library, path, options, exists) : new SimulatedEngine(fs, path, options);
  return new OrderedDatabase(path, engine, options);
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

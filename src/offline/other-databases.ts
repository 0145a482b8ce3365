// Checks and copies the RocksDB databases that hold neither queues nor tables: `rocksdbstore` (index, timer and
// transactions) and `kvStore` (pops under way).

import { errorText, GantryError, peekI64, viewOf, writeI64 } from '../common/index.ts';
import { type Database, isDatabase, openDatabase, WriteBatch } from '../io/rocksdb/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC } from '../protocol/index.ts';
import { holdsRows, openRowDatabase, ROWS_FOLDER } from '../store/index.ts';
import type { StoreDirectory } from './store-directory.ts';
import { type Fault, isLibraryMissing } from './verify/index.ts';

/** The value of a timer's row is the size of its record and its physical offset. Saved positions are shorter. */
const TIMER_VALUE_BYTES = 12;
const TIMER_OFFSET_AT = 4;
const BATCH_BYTES = 4 * 1024 * 1024;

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
      await reading(store, path, (database) => {
        for (const family of database.families) database.scanSync(family, {}, () => true);
      });
    } catch (error) {
      if (isLibraryMissing(error)) notes.push(`not checked: ${error.message}`);
      else faults.push(store.fault(path, errorText(error).replace(` in ${path}`, '')));
    }
  }
  return { faults, notes };
}

async function reading(store: StoreDirectory, path: string, read: (database: Database) => void): Promise<void> {
  const database = openDatabase({ fs: store.writableFs }, path, { families: {}, readOnly: true, neededBy: path });
  try {
    read(database);
  } finally {
    await database.close();
  }
}

/**
 * Refuses a log that has transactions that were stored with transRocksDBEnable. The record that ends such a transaction
 * names its half message by the physical offset, which a conversion changes.
 * @throws GantryError
 */
export function requireNoRowTransactions({ queues, log, root }: StoreDirectory): void {
  if (!queues.some(({ topic, physicalEnd }) => topic === ROCKSDB_TRANS_HALF_TOPIC && physicalEnd > log.start)) return;
  const advice = 'set transWriteOriginTransHalfEnable=true, and wait until their messages have expired';
  throw new GantryError(
    'CONFIG_UNSUPPORTED',
    `${root} has transactions in RocksDB, which cannot be converted; ${advice}`,
  );
}

/**
 * Copies the timer's rows for a log whose records have moved. `walk` reports the old and new offset of each record. The
 * index rows are not copied; Gantry's next start builds them.
 */
export async function copyTimerRows(
  store: StoreDirectory,
  target: string,
  walk: (onRecord: (from: number, to: number) => void) => void,
): Promise<void> {
  const { writableFs: fs, clock, root } = store;
  if (!holdsRows(store.fs, root)) return walk(() => {});
  const path = `${root}/${ROWS_FOLDER}`;
  const copy = openRowDatabase({ fs, clock }, target, path);
  await reading(store, path, (old) => {
    const offsetIn = (value: Buffer): number =>
      value.length === TIMER_VALUE_BYTES ? peekI64(viewOf(value), TIMER_OFFSET_AT) : -1;
    const places = new Map<number, number>();
    old.scanSync(old.family('timer'), {}, (_, value) => places.set(offsetIn(value), offsetIn(value)).size > 0);
    walk((from, to) => places.has(from) && places.set(from, to));
    const batch = new WriteBatch();
    old.scanSync(old.family('timer'), {}, (key, value) => {
      const moved = Buffer.from(value);
      if (offsetIn(value) >= 0) writeI64(viewOf(moved), TIMER_OFFSET_AT, places.get(offsetIn(value))!);
      if (batch.put(copy.family('timer'), key, moved).byteLength < BATCH_BYTES) return true;
      copy.writeSync(batch, 'no-wal');
      batch.clear();
      return true;
    });
    copy.writeSync(batch, 'no-wal');
    copy.flushSync();
  }).finally(() => copy.close());
}

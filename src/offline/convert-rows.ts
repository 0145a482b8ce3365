// Carries the timers in RocksDB over to a converted log, whose records have other physical offsets.

import { GantryError, peekI64, viewOf, writeI64 } from '../common/index.ts';
import { WriteBatch } from '../io/rocksdb/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC } from '../protocol/index.ts';
import { holdsRows, openRowDatabase, ROWS_FOLDER } from '../store/index.ts';
import { readDatabase } from './other-databases.ts';
import type { StoreDirectory } from './store-directory.ts';

/** The value of a timer's row is the size of its record and its physical offset. Saved positions are shorter. */
const TIMER_VALUE_BYTES = 12;
const TIMER_OFFSET_AT = 4;
const BATCH_BYTES = 4 * 1024 * 1024;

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
  await readDatabase(store, path, (old) => {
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

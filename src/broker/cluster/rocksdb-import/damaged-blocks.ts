// A corrupt block of RocksDB ends every scan that reaches it, and the error doesn't say which keys the block has. Keys
// begin with a deadline, so a search over deadlines can find the place at which to resume reading.

import { viewOf, writeI64 } from '../../../common/index.ts';
import { type Database, type Family, isDamage } from '../../../io/rocksdb/index.ts';

/** The last time that a Date can hold. */
export const END_MS = 8.64e15;

/** Returns the smallest key with this deadline. */
export function timeKey(dueMs: number): Buffer {
  const key = Buffer.allocUnsafe(8);
  writeI64(viewOf(key), 0, Math.min(Math.max(0, dueMs), Number.MAX_SAFE_INTEGER));
  return key;
}

export function timeOfKey(key: Buffer): number {
  return key.length < 8 ? 0 : Number(key.readBigUInt64BE());
}

/**
 * Skips a corrupt block of RocksDB, whose keys are sorted by deadline. Returns the first deadline after `damagedMs` at
 * which a scan can begin, or `toMs` if there is none before that.
 */
export async function readableAfter(
  database: Database,
  family: Family,
  damagedMs: number,
  toMs: number,
): Promise<number> {
  const isReadable = async (fromMs: number): Promise<boolean> => {
    try {
      await database.scan(family, { from: timeKey(fromMs), to: timeKey(toMs) }, () => false);
      return true;
    } catch (error) {
      if (isDamage(error)) return false;
      throw error;
    }
  };
  // The search begins with small steps and doubles them, so that it seldom jumps over intact rows between two corrupt
  // blocks. A binary search within the last step follows.
  let low = damagedMs;
  let step = 1;
  for (; low + step < toMs && !(await isReadable(low + step)); step *= 2) low += step;
  let high = Math.min(low + step, toMs);
  while (high - low > 1) {
    const middle = low + Math.floor((high - low) / 2);
    if (await isReadable(middle)) high = middle;
    else low = middle;
  }
  return high;
}

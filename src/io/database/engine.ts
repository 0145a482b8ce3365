// An engine is the low-level part of a Database. RocksDB's library provides one, and so does the disk in memory.
// OrderedDatabase (src/io/rocksdb) wraps it: it keeps writes in order, joins them, and waits for open calls before a
// close.

import { type ErrorCode, GantryError } from '../../common/index.ts';
import type { Database, Family, KeyRange, RowVisitor } from './database.ts';

/** Walks over the rows of a range, as they were when it was made. */
export interface RowIterator {
  /** Moves to the next row; at the first call, to the first row. */
  step(): Promise<void>;
  stepSync(): void;
  /** Passes the current row to `visit`. Returns false at the end of the range, or if `visit` returns false. */
  show(visit: RowVisitor): boolean;
  close(): void;
}

export interface Engine
  extends Pick<Database, 'families' | 'get' | 'getSync' | 'syncWal' | 'flush' | 'flushSync' | 'compact' | 'close'> {
  iterate(family: Family, range: KeyRange): RowIterator;
  /** Only one write is under way at a time, and no batch is empty. */
  write(batch: Buffer, usesWal: boolean): Promise<void>;
  /** Blocks until the write under way has been applied. @throws if it failed. */
  finishWrite(): void;
  writeSync(batch: Buffer, usesWal: boolean): void;
  syncWalSync(): void;
  /** Ends calls of `compact` early. */
  stopCompacting(): void;
}

export function databaseError(code: ErrorCode, path: string, reason: string): GantryError {
  return new GantryError(code, `RocksDB in ${path}: ${reason}`);
}

export function isDamage(error: unknown): error is GantryError {
  return error instanceof GantryError && error.code === 'STORE_DAMAGED';
}

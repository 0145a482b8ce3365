// What Gantry asks of a RocksDB database. Keys are ordered as unsigned bytes. Failures are GantryError: DISK_FULL,
// STORE_DAMAGED for bad bytes, STORE_LOCKED, STORE_CLOSED, and IO for all else. Each names the database's folder. A
// read is sure to see a write only once the write has resolved. A failed write also fails the writes that are queued
// after it.

import type { Logger } from '../../common/index.ts';
import type { WriteBatch } from './write-batch.ts';

export type Compression = 'none' | 'snappy' | 'zlib' | 'bzip2' | 'lz4' | 'lz4hc' | 'zstd';

export interface FamilyOptions {
  compression?: Compression;
  /** Applies to the oldest rows. If it is absent, `compression` applies to them too. */
  bottommostCompression?: Compression;
  compactionStyle?: 'level' | 'universal';
  writeBufferBytes?: number;
}

export interface DatabaseOptions {
  /** Names the column families, which are created if they are missing. Others that the folder has are opened too. */
  families: Record<string, FamilyOptions>;
  /** Changes nothing in the folder, and takes no lock. */
  readOnly?: boolean;
  /**
   * Set this for rows that nothing can rebuild. A damaged part of the write-ahead log (WAL) is then skipped and
   * reported to this logger, and a copy of the WAL is kept. Without it, all changes from the damage on are silently
   * dropped.
   */
  damageLogger?: Logger;
}

export interface Family {
  readonly name: string;
  readonly id: number;
}

/**
 * Says when a write is durable. With `no-wal` that is after the next `flush`, with `wal` after the next `syncWal` or
 * `flush`, and with `synced` when the write returns.
 */
export type Durability = 'no-wal' | 'wal' | 'synced';

/** The keys in [from, to). An absent bound is open. */
export interface KeyRange {
  from?: Uint8Array;
  to?: Uint8Array;
  reverse?: boolean;
}

/** Returns false to end the scan. The bytes are valid only during the call. */
export type RowVisitor = (key: Buffer, value: Buffer) => boolean;

/** Methods named `…Sync` may wait for the disk: they are for the start and for offline tools. */
export interface Database {
  readonly path: string;
  readonly families: readonly Family[];
  family(name: string): Family;
  get(family: Family, key: Uint8Array): Promise<Buffer | undefined>;
  getSync(family: Family, key: Uint8Array): Buffer | undefined;
  /** Seeks outside the event loop. A long scan lets other work run between its slices. */
  scan(family: Family, range: KeyRange, visit: RowVisitor): Promise<void>;
  scanSync(family: Family, range: KeyRange, visit: RowVisitor): void;
  /**
   * Applies a batch whole or not at all, outside the event loop, in the order of the calls. The batch may be reused
   * immediately.
   */
  write(batch: WriteBatch, durability: Durability): Promise<void>;
  /** Works like `write`, but blocks. It first waits for earlier writes, so that the order is kept. */
  writeSync(batch: WriteBatch, durability: Durability): void;
  /** Makes all earlier writes that used the WAL durable. */
  syncWal(): Promise<void>;
  /** Makes all earlier writes durable. After a crash, all families are at the same batch. */
  flush(): Promise<void>;
  flushSync(): void;
  /** Gives the space of deleted rows back. */
  compact(family: Family, range?: KeyRange): Promise<void>;
  /** Waits for calls under way. It makes nothing durable. */
  close(): Promise<void>;
}

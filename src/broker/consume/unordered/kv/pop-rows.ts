// Reads and writes the RocksDB database kvStore, which has a row for each popped, unacknowledged message. Changes are
// collected, and written with one sync for all of them. This is unlike RocketMQ's PopConsumerRocksdbStore, which syncs
// for each request. Changes for which only acknowledgements wait are written without a sync.
//
// A deleted row may have been replaced by a retry or a dead letter in the log. So those are synced before any write.

import {
  type Clock,
  errorText,
  type Logger,
  RateLimitedWarning,
  RETRY_MS,
  type Timer,
} from '../../../../common/index.ts';
import type { FileSystem } from '../../../../io/index.ts';
import {
  type Database,
  type Family,
  isDamage,
  type KeyRange,
  openDatabase,
  WriteBatch,
} from '../../../../io/rocksdb/index.ts';
import type { ProgressLog } from '../../../base/sliced-save.ts';
import { readableAfter } from './damaged-blocks.ts';
import { decodeRow, dueOf, keysOf, type PopRow, timeKey, timeOfKey } from './pop-row.ts';

const SCAN_KEYS = 1000;
const MAX_WAITING_BYTES = 64 << 20;

/** A popped message's row as read from RocksDB. `row` is undefined if the value is corrupt. */
export interface FoundRow {
  readonly key: Buffer;
  readonly row: PopRow | undefined;
}

class Changes {
  readonly batch = new WriteBatch();
  /** These callbacks are told the outcome of the first attempt to write the changes, even if it has failed. */
  readonly onTried: Array<(failure: string | undefined) => void> = [];
  readonly onSynced: Array<() => void> = [];
  readonly keys: Buffer[] = [];
  /** Whether these changes, and with them all earlier ones, are synced. */
  needsSync = false;
}

export class PopRows {
  /**
   * A lower bound for the deadlines of the popped messages in the database, apart from those that are being revived. A
   * scan begins here, so that RocksDB need not step over all the rows that were deleted before.
   */
  earliestMs = 0;
  /** An upper bound for the deadlines of the popped messages in the database. */
  latestMs: number = Number.NEGATIVE_INFINITY;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #warnings: RateLimitedWarning;
  readonly #database: Database;
  readonly #family: Family;
  readonly #log: ProgressLog | undefined;
  /** Whether the last changes that were handed to the database are not synced. */
  #hasUnsynced = false;
  #collected: Changes | undefined;
  #writing: Changes | undefined;
  #failure: string | undefined;
  #retry: Timer | undefined;
  #isClosed = false;
  #onWritten: ((key: Buffer) => void) | undefined;

  constructor(deps: { fs: FileSystem; clock: Clock; logger: Logger; store?: ProgressLog }, path: string) {
    const families = { default: { compactionStyle: 'universal' }, popState: { compactionStyle: 'universal' } } as const;
    this.#clock = deps.clock;
    this.#logger = deps.logger;
    this.#log = deps.store;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    this.#database = openDatabase(deps, path, {
      families,
      damageLogger: deps.logger,
      neededBy: 'popConsumerKVServiceInit=true',
    });
    this.#family = this.#database.family('popState');
  }

  /** Returns why the database can't take changes now, or undefined if it can. */
  get refusal(): string | undefined {
    if ((this.#collected?.batch.byteLength ?? 0) > MAX_WAITING_BYTES) return 'too many changes wait for kvStore';
    return this.#failure;
  }

  /** Stores one RocksDB row for each popped message in `offsets`. All other fields come from `row`. */
  put(row: PopRow, offsets: readonly number[]): void {
    const dueMs = dueOf(row);
    const keyOf = keysOf(dueMs, row.groupId, row.topicId, row.queueId);
    for (const offset of offsets) {
      row.offset = offset;
      this.putBytes(keyOf(offset), Buffer.from(JSON.stringify(row)), dueMs);
    }
  }

  putBytes(key: Buffer, value: Buffer, dueMs: number = timeOfKey(key)): void {
    this.#batch(key).put(this.#family, key, value);
    this.earliestMs = Math.min(this.earliestMs, dueMs);
    this.latestMs = Math.max(this.latestMs, dueMs);
  }

  /** Returns the value of a row from the database. Changes that are still being collected are not visible. */
  get(key: Buffer): Buffer | undefined {
    return this.#database.getSync(this.#family, key);
  }

  /** Yields the keys of all rows that have been written to RocksDB. The caller may change rows during the iteration. */
  *keys(): Generator<Buffer> {
    for (let range: KeyRange = {}; ;) {
      const keys: Buffer[] = [];
      this.#database.scanSync(this.#family, range, (key) => keys.push(Buffer.from(key)) < SCAN_KEYS);
      yield* keys;
      if (keys.length < SCAN_KEYS) return;
      range = { from: Buffer.concat([keys.at(-1)!, Buffer.alloc(1)]) };
    }
  }

  /**
   * Sets the listener that gets the key of each row that has been written to RocksDB or deleted from it. It is called
   * before the callbacks of `whenSynced`.
   */
  whenWritten(listener: (key: Buffer) => void): void {
    this.#onWritten = listener;
  }

  delete(key: Buffer): void {
    this.#batch(key).delete(this.#family, key);
  }

  /**
   * Reads the rows of all popped messages from RocksDB at startup, to find their latest deadline, and deletes those for
   * which `isStale` returns true.
   */
  survey(isStale: (row: PopRow) => boolean): void {
    const stale = new WriteBatch();
    this.#database.scanSync(this.#family, {}, (key, value) => {
      const row = decodeRow(value);
      if (row === undefined) return true;
      if (isStale(row)) stale.delete(this.#family, key);
      this.latestMs = Math.max(this.latestMs, dueOf(row));
      return true;
    });
    if (stale.count > 0) this.#database.writeSync(stale, 'synced');
  }

  /**
   * Returns the RocksDB rows of the first popped messages whose deadline is in [fromMs, toMs). Rows in a corrupt block
   * are skipped, and the range of their deadlines is logged.
   */
  async findDue(fromMs: number, toMs: number, maxRows: number): Promise<FoundRow[]> {
    const found: FoundRow[] = [];
    for (let atMs = fromMs; atMs < toMs;) {
      try {
        return await this.find({ from: timeKey(atMs), to: timeKey(toMs) }, maxRows, found);
      } catch (error) {
        if (!isDamage(error)) throw error;
        const lostMs = Math.max(atMs, found.length === 0 ? 0 : timeOfKey(found.at(-1)!.key));
        atMs = await readableAfter(this.#database, this.#family, lostMs, toMs);
        const [from, to] = [lostMs, atMs].map((ms) => new Date(ms).toISOString());
        this.#logger.error(`popped messages that were due from ${from} to ${to} may not come back: ${error.message}`);
      }
    }
    return found;
  }

  /** Waits until all earlier changes are written to RocksDB, then adds the first rows of a range of keys to `found`. */
  async find(range: KeyRange, maxRows: number, found: FoundRow[] = []): Promise<FoundRow[]> {
    await this.written();
    await this.#database.scan(
      this.#family,
      range,
      (key, value) => found.push({ key: Buffer.from(key), row: decodeRow(value) }) < maxRows,
    );
    return found;
  }

  /**
   * Waits until all earlier changes are written to RocksDB, then calls `visit` for every row. The bytes are valid only
   * during the call.
   */
  async scanAll(visit: (key: Uint8Array, value: Uint8Array) => void): Promise<void> {
    await this.written();
    await this.#database.scan(this.#family, {}, (key, value) => {
      visit(key, value);
      return true;
    });
  }

  /**
   * Calls `done` when all changes made to the database so far are durable, or have failed. Without `isSynced`, they need
   * only be written, so that they survive a crash of the process.
   */
  whenTried(done: (failure: string | undefined) => void, isSynced = true): void {
    const last = this.#last(isSynced);
    if (last === undefined || this.#failure !== undefined) done(this.#failure);
    else last.onTried.push(done);
  }

  written(): Promise<void> {
    return new Promise((resolve, reject) =>
      this.whenTried((failure) => (failure === undefined ? resolve() : reject(new Error(failure)))),
    );
  }

  /** Calls `done` when all changes made to the database so far are durable, however many tries that takes. */
  whenSynced(done: () => void): void {
    const last = this.#last(true);
    if (last === undefined) done();
    else last.onSynced.push(done);
  }

  /** Returns the changes at whose end all changes so far are written or synced, or undefined if they are already. */
  #last(isSynced: boolean): Changes | undefined {
    if (!isSynced || (this.#collected === undefined && !this.#hasUnsynced)) return this.#collected ?? this.#writing;
    const changes = this.#collecting();
    changes.needsSync = true;
    return changes;
  }

  async close(): Promise<void> {
    await new Promise((resolve) => this.whenTried(resolve));
    this.#isClosed = true;
    this.#retry?.cancel();
    await this.#database.close();
  }

  #collecting(): Changes {
    if (this.#collected === undefined) {
      this.#collected = new Changes();
      if (this.#writing === undefined) this.#clock.soon(() => this.#writeNext());
    }
    return this.#collected;
  }

  #batch(key: Buffer): WriteBatch {
    const { batch, keys } = this.#collecting();
    // The key is copied, because callers reuse its buffer.
    keys.push(Buffer.from(key));
    return batch;
  }

  #writeNext(): void {
    this.#writing = this.#collected;
    this.#collected = undefined;
    if (this.#writing !== undefined) void this.#write(this.#writing);
  }

  async #write(changes: Changes): Promise<void> {
    const { batch, needsSync } = changes;
    this.#hasUnsynced = !needsSync;
    try {
      if (this.#log?.hasUnsyncedCopies) await this.#log.flushLog();
      if (batch.count === 0) await this.#database.syncWal();
      else await this.#database.write(batch, needsSync ? 'synced' : 'wal');
    } catch (error) {
      return this.#failed(changes, errorText(error));
    }
    this.#failure = undefined;
    this.#writeNext();
    for (const key of changes.keys) this.#onWritten?.(key);
    for (const done of changes.onSynced) done();
    for (const done of changes.onTried) done(undefined);
  }

  /**
   * Keeps the changes of a failed write and tries them again. The pops that made these changes get an error, but the
   * next pop still begins after their messages. So until a restart, those messages are redelivered only if these rows
   * reach RocksDB.
   */
  #failed(changes: Changes, failure: string): void {
    this.#failure = failure;
    this.#warnings.warn('write', `pops are refused until kvStore can be written: ${failure}`);
    if (!this.#isClosed) this.#retry = this.#clock.after(RETRY_MS, () => void this.#write(changes));
    for (const each of [changes, this.#collected]) for (const done of each?.onTried.splice(0) ?? []) done(failure);
  }
}

// Keeps plain ConsumeQueues in RocksDB. RocketMQ calls this RocksDBConsumeQueueStore.
//
// A queue has its rows from `firstRow` to `written`, and its newer units in its tail. Changes reach the database in the
// order in which they were made (row-writer.ts). Expired rows are deleted by ranges: Java's compaction filter exists
// only in its own build of RocksDB.
//
// Rows are written without a WAL, so a start dispatches again what came after the last flush. After a Java broker, it
// begins at the log file with the checkpoint row's offset. The newest row of each queue is never deleted. Every
// `cleanRocksDBDirtyCQIntervalMin` the database is compacted, if the deleted rows are more than a quarter of the
// others.

import {
  assert,
  errorText,
  type FailStop,
  GantryError,
  MINUTE_MS,
  RateLimitedWarning,
  RETRY_MS,
  sumBy,
  viewOf,
} from '../../../common/index.ts';
import type { DiskDependencies, Done } from '../../../io/index.ts';
import { type Database, isDamage } from '../../../io/rocksdb/index.ts';
import type { Steps } from '../../log/segment/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import type { ConsumeQueue, UnitPut } from '../consume-queue/consume-queue.ts';
import type { QueueStore } from '../consume-queue/queue-store.ts';
import { highestEnd, QueueTable, readTail } from '../consume-queue/queue-table.ts';
import { CQ_UNIT_BYTES, unitOffset } from '../consume-queue/unit.ts';
import { loadRows } from './load-rows.ts';
import { openQueueDatabase } from './queue-database.ts';
import { BOUND_FAMILY, CHECKPOINT_KEY, parseCheckpoint, queueDatabasePath, UNIT_FAMILY } from './queue-rows.ts';
import { RowReader } from './row-reader.ts';
import { RowWriter } from './row-writer.ts';

/** A compaction rewrites all rows, so it runs only when the deleted rows exceed this fraction of the remaining ones. */
const COMPACTED_SHARE = 1 / 4;
/** Flushing a queue in RocksDB costs about this fraction of flushing a queue file. */
const FLUSH_SHARE = 1 / 8;

export interface RocksDbQueuesOptions extends DiskDependencies {
  readonly failStop: FailStop;
  config: MessageStoreConfig;
  /** Called whenever the database turns out to be damaged. */
  onDamage?: (error: GantryError) => void;
}

/** Call `load` if there is a database, and `beginWrites` before the first change. */
export class RocksDbQueues extends QueueTable implements QueueStore {
  readonly path: string;
  /** The checkpoint row says that all records that end by this offset have their units. */
  checkpoint = 0;
  /** False while older units are still being copied here. The checkpoint row does not move then. */
  isWhole = true;
  readonly #options: RocksDbQueuesOptions;
  readonly #warnings: RateLimitedWarning;
  #database: Database | undefined;
  #reader!: RowReader;
  #writer!: RowWriter;
  #corrected: ConsumeQueue[] = [];
  /**
   * For each queue whose records are dispatched again after a start, the queue offset up to which the database may
   * still hold old units.
   */
  readonly #oldEnds = new Map<ConsumeQueue, number>();
  /** The number of write batches that are durable. */
  #flushed = 0;
  /** The running flush will make this the checkpoint. */
  #nextCheckpoint = 0;
  /** Truncations and removals are counted, because a sync covers only those that were made before it began. */
  #truncations = 0;
  #syncedTruncations = 0;
  #isSweeping = false;
  #deletedRows = 0;
  #timers: Array<{ cancel(): void }> = [];

  constructor(options: RocksDbQueuesOptions) {
    const { config } = options;
    const path = queueDatabasePath(config.storePathRootDir, config.useSeparateStorePathForRocksdbCQ);
    // Two limits are given in units per queue file: how far one pull scans, and how long a gap in a light queue may be.
    // RocksDB has no queue files, so the units of a file of the default length are used.
    super(path, 300_000, false);
    this.path = path;
    this.#options = options;
    this.#warnings = new RateLimitedWarning(options.clock, options.logger);
  }

  /** Finds all queues (see `loadRows`), and changes nothing on disk. */
  load(logMinimum: number, isOurs: boolean): void {
    this.#open(true, (database) => {
      this.#corrected = loadRows(database, this, logMinimum, isOurs);
      this.checkpoint = parseCheckpoint(database.getSync(database.family(BOUND_FAMILY), CHECKPOINT_KEY));
    });
  }

  /** Creates the database if it does not exist. */
  async beginWrites(): Promise<this> {
    const { clock, config } = this.#options;
    await this.close();
    this.#open(false, (database) => {
      this.#writer = new RowWriter(database, this.#options.failStop, (queue) => this.trimWritten(queue));
    });
    for (const queue of this.#corrected.splice(0)) this.#expireBelow(queue, queue.firstRow);
    this.#timers = [
      clock.every(Math.max(1, config.cleanRocksDBDirtyCQIntervalMin) * MINUTE_MS, () => this.#compact()),
      clock.every(Math.max(1, config.statRocksDBCQIntervalSec) * 1000, () => this.#report()),
    ];
    return this;
  }

  #open(readOnly: boolean, use: (database: Database) => void): void {
    const { config } = this.#options;
    try {
      this.#database = openQueueDatabase(this.#options, config, readOnly);
      this.#reader = new RowReader(this.#database, config.gantryReadCacheBytes / 4, (error) => this.#note(error));
      use(this.#database);
    } catch (error) {
      this.#note(error);
      throw error;
    }
  }

  #report(): void {
    const { fs, logger } = this.#options;
    try {
      const files = fs.list(this.path).filter((name) => name.endsWith('.sst'));
      const bytes = files.reduce((sum, name) => sum + (fs.stat(`${this.path}/${name}`)?.size ?? 0), 0);
      logger.debug('consume queues in RocksDB', { files: files.length, bytes, checkpoint: this.checkpoint });
    } catch (error) {
      this.#warnings.warn('report', `cannot list ${this.path}: ${errorText(error)}`);
    }
  }

  #note(error: unknown): void {
    if (isDamage(error)) this.#options.onDamage?.(error);
  }

  // --- Writing

  put(
    queue: ConsumeQueue,
    physicalOffset: number,
    size: number,
    tagsCode: number,
    queueOffset: number,
    time: number,
  ): UnitPut {
    const before = queue.waiting;
    const outcome = queue.put(physicalOffset, size, tagsCode, queueOffset, time);
    this.#writer.added(queue, queue.waiting - before);
    return outcome;
  }

  beginAt(queue: ConsumeQueue, queueOffset: number): void {
    assert(queue.isFresh, 'a queue that holds something begins from scratch', this.#options.failStop);
    if (queueOffset === 0) return;
    queue.resetTo(queueOffset, -1);
    queue.minOffset = queueOffset;
    this.#beginRowsAt(queue, queueOffset);
    this.#writer.putBound(queue, 'max', -1, queueOffset - 1);
  }

  #beginRowsAt(queue: ConsumeQueue, queueOffset: number): void {
    queue.firstRow = queueOffset;
    this.#writer.putBound(queue, 'min', queueOffset === queue.minOffset ? queue.minPhysicalOffset : -1, queueOffset);
  }

  sweep(): false {
    if (this.#isSweeping || !this.#writer.isDue || this.#database === undefined) return false;
    this.#isSweeping = true;
    const goOn = (): void => {
      this.#isSweeping = false;
      this.sweep();
    };
    this.#writer.step().then(goOn, (error) => {
      this.#warn('cannot be written', error);
      this.#options.clock.after(RETRY_MS, goOn);
    });
    return false;
  }

  backlog(): Promise<void> | undefined {
    return this.#writer.isFarBehind ? this.#writer.step().then(() => this.backlog()) : undefined;
  }

  /** Does nothing, because a database has no cheap way to make a part durable. */
  syncPages(_leastPages: number, done: Done): void {
    done(undefined);
  }

  flush(done: Done): void {
    this.#flush().then(
      () => done(undefined),
      (error) => {
        this.#note(error);
        done(error);
      },
    );
  }

  async #flush(): Promise<void> {
    this.#nextCheckpoint = this.isWhole ? highestEnd(this) : 0;
    await this.#writer.writeAll();
    if (this.#nextCheckpoint > this.checkpoint) this.#setCheckpoint(this.#nextCheckpoint);
    const queues = [...this.all()].filter((queue) => queue.synced < queue.written);
    const ends = queues.map((queue) => queue.written);
    await this.#sync();
    for (const [i, queue] of queues.entries()) {
      queue.synced = Math.min(ends[i]!, queue.written);
      this.trimSynced(queue);
    }
  }

  async #sync(): Promise<void> {
    const database = this.#database!;
    await this.#writer.writeChanges();
    const { batches } = this.#writer;
    if (batches > this.#flushed) await database.flush();
    this.#flushed = batches;
  }

  #setCheckpoint(physicalOffset: number): void {
    this.checkpoint = physicalOffset;
    this.#writer.putCheckpoint(physicalOffset);
  }

  get isDurable(): boolean {
    return this.#writer.isIdle && this.#flushed === this.#writer.batches;
  }

  get toFlush(): number {
    return this.#writer.waitingQueues * FLUSH_SHARE;
  }

  get flushState(): { moved: number; left: number } {
    return { moved: this.#writer.batches + this.#flushed, left: this.#writer.waitingQueues };
  }

  get storedBytes(): number {
    const { fs } = this.#options;
    const tables = fs.list(this.path).filter((name) => name.endsWith('.sst'));
    return tables.reduce((bytes, name) => bytes + (fs.stat(`${this.path}/${name}`)?.size ?? 0), 0);
  }

  // --- Reading

  *fetchUnits(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Steps<number> {
    const rows = rowsAt(queue, queueOffset, count);
    if (rows === 0) return readTail(queue, queueOffset, count, target);
    return yield* this.#reader.readCached(queue, queueOffset, queueOffset + rows, target);
  }

  readUnitsSync(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): number {
    const rows = rowsAt(queue, queueOffset, count);
    if (rows > 0) this.#reader.readSync(queue, queueOffset, queueOffset + rows, target);
    return rows || readTail(queue, queueOffset, count, target);
  }

  async readUnitsOnce(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Promise<number> {
    const rows = rowsAt(queue, queueOffset, count);
    if (rows > 0) await this.#reader.read(queue, queueOffset, queueOffset + rows, target);
    return rows || readTail(queue, queueOffset, count, target);
  }

  // --- Truncating and removing

  /** Unlike RocketMQ, which lowers only the `max` row, this also deletes the units from `queueOffset` on. */
  truncate(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number): void {
    if (queueOffset === 0) return this.clear(queue);
    const first = Math.min(queueOffset, queue.firstKept);
    const end = Math.min(queueOffset, this.#endAt(queue, queueOffset, maxPhysicalEnd));
    const last = new Uint8Array(CQ_UNIT_BYTES);
    this.readUnitsSync(queue, end - 1, 1, last);
    this.#writer.deleteUnits(queue, end);
    this.#writer.putBound(queue, 'max', unitOffset(viewOf(last), 0), end - 1);
    this.#beginRowsAt(queue, first);
    this.#oldEnds.delete(queue);
    this.#truncations++;
  }

  dropTail(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number): void {
    this.#oldEnds.set(queue, Math.max(this.#endAt(queue, queueOffset, maxPhysicalEnd), this.#oldEnds.get(queue) ?? 0));
  }

  /** Returns where the queue's rows ended. */
  #endAt(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number): number {
    const rowsEnd = this.#writer.beforeTruncation(queue, queueOffset);
    this.#reader.forget(queue);
    queue.truncateTo(queueOffset, maxPhysicalEnd);
    return rowsEnd;
  }

  hasOldUnits(queue: ConsumeQueue): boolean {
    return (this.#oldEnds.get(queue) ?? 0) > queue.maxOffset;
  }

  doubtFrom(physicalOffset: number): void {
    this.#nextCheckpoint = Math.min(this.#nextCheckpoint, physicalOffset);
    if (physicalOffset < this.checkpoint) this.#setCheckpoint(physicalOffset);
  }

  async syncTruncations(): Promise<void> {
    const truncations = this.#truncations;
    if (truncations > this.#syncedTruncations) await this.#sync();
    this.#syncedTruncations = truncations;
  }

  clear(queue: ConsumeQueue): void {
    const rowsEnd = this.#endAt(queue, 0, -1);
    this.#oldEnds.delete(queue);
    if (queue.firstRow < 0) return;
    this.#deletedRows += rowsEnd - queue.firstRow;
    this.#writer.deleteQueue(queue);
    this.#truncations++;
    queue.firstRow = -1;
  }

  hasExpired({ firstRow, minOffset, written }: ConsumeQueue): boolean {
    return firstRow >= 0 && firstRow < Math.min(minOffset, written);
  }

  async removeExpired(queue: ConsumeQueue): Promise<number> {
    const first = Math.min(queue.minOffset, queue.written);
    this.#deletedRows += first - queue.firstRow;
    this.#expireBelow(queue, first);
    return 0;
  }

  #expireBelow(queue: ConsumeQueue, first: number): void {
    // The newest expired unit stays. Its physical offset shows whether the queue is older than a deletion of its topic.
    if (first > 1) this.#writer.deleteUnits(queue, 0, first - 1);
    this.#beginRowsAt(queue, first);
  }

  removeQueue(queue: ConsumeQueue): void {
    this.clear(queue);
    this.forgetQueue(queue);
  }

  remove(topic: string): void {
    for (const queue of this.forgetTopic(topic)) this.clear(queue);
  }

  /** Frees the space of deleted rows. RocksDB compacts by itself only while new rows are written. */
  #compact(): void {
    const rows = sumBy(this.all(), (queue) => queue.written - queue.firstKept);
    if (this.#deletedRows <= rows * COMPACTED_SHARE) return;
    this.#deletedRows = 0;
    this.#sync()
      .then(() => this.#database?.compact(this.#database.family(UNIT_FAMILY)))
      .catch((error) => this.#warn('cannot be compacted', error));
  }

  #warn(what: string, error: unknown): void {
    if (!(error instanceof GantryError)) throw error;
    this.#note(error);
    if (this.#database !== undefined) this.#warnings.warn(what, `the queues in RocksDB ${what} (${errorText(error)})`);
  }

  async close(): Promise<void> {
    const database = this.#database;
    this.#database = undefined;
    for (const timer of this.#timers) timer.cancel();
    await database?.close();
  }
}

/** Returns how many of `count` units from `queueOffset` on are read from the database. */
function rowsAt(queue: ConsumeQueue, queueOffset: number, count: number): number {
  return queue.inTail(queueOffset) || queueOffset < queue.firstKept
    ? 0
    : Math.min(count, queue.tailStart - queueOffset);
}

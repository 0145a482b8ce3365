// Reads the log in the background and passes each dispatched record to a RowMaker, which turns it into rows of RocksDB.
// Only synced records are read, so a power failure never leaves a row without its record. Each batch of rows also saves
// how far the log was read. If a power failure loses rows, they are made again from that position.

import { type BaseDependencies, GantryError, SharedRun } from '../../common/index.ts';
import { type Database, WriteBatch } from '../../io/rocksdb/index.ts';
import { RecordView, Verify } from '../../message/index.ts';
import { LogWindow, type Records } from '../derived/dispatch/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';
import { Found, LogReader } from '../log/scan/index.ts';

/** The parts of the store that the rows of index, timer and transactions need. */
export interface RowDependencies extends BaseDependencies {
  readonly db: Database;
  readonly log: CommitLog;
  readonly dispatched: () => number;
  readonly recordAt: (offset: number) => Promise<Uint8Array | undefined>;
}

export interface RowMaker {
  /** The dispatched records from this offset on need no rows, so the follower can skip them unread. */
  readonly lastEnd: number;
  take(bytes: Uint8Array, record: RecordView, batch: WriteBatch): void;
  /** Adds the maker's progress to a batch of rows, so that both are written together. */
  seal(batch: WriteBatch): void;
}

export class LogFollower {
  /** All records before this offset have been passed to the maker. */
  position = 0;
  readonly #deps: RowDependencies;
  readonly #maker: RowMaker;
  readonly #walk: LogWalk;
  /** The rows that are not written yet. After a failed write they stay here for the next try. */
  readonly #batch = new WriteBatch();
  readonly #step = new SharedRun();
  #isPaused = false;

  constructor(deps: RowDependencies, maker: RowMaker) {
    this.#deps = deps;
    this.#maker = maker;
    this.#walk = new LogWalk(deps);
  }

  /** Writes the rows of all that is dispatched now. Returns false if the time ran out first. @throws GantryError */
  async catchUp(maxMs: number = Number.POSITIVE_INFINITY): Promise<boolean> {
    const { clock, dispatched } = this.#deps;
    const end = dispatched();
    const deadline = clock.monotonic() + maxMs;
    await this.#step.current;
    for (let written = this.#batch.count > 0 ? -1 : this.position; written < Math.min(end, dispatched());) {
      if (this.#isPaused || clock.monotonic() > deadline) return false;
      await this.#step.run(() => this.#advance());
      written = this.position;
    }
    return true;
  }

  async pause(): Promise<void> {
    this.#isPaused = true;
    // An error is ignored here, because the callers of `catchUp` get it.
    await this.#step.current?.catch(() => {});
  }

  resume(): void {
    this.#isPaused = false;
  }

  /** Writes the rows of a batch that has failed before. */
  async write(): Promise<void> {
    if (this.#batch.count > 0) await this.#deps.db.write(this.#batch, 'wal');
    this.#batch.clear();
  }

  async #advance(): Promise<void> {
    const { log, dispatched } = this.#deps;
    await this.write();
    const from = Math.max(this.position, log.minimum);
    const end = dispatched();
    if (from >= Math.min(end, this.#maker.lastEnd)) {
      this.position = Math.max(from, end);
      return;
    }
    if (log.flushed <= from) await syncLog(log, end);
    this.position = await this.#walk.some(from, Math.min(end, log.flushed), (bytes, record) =>
      this.#maker.take(bytes, record, this.#batch),
    );
    if (this.#batch.count > 0) this.#maker.seal(this.#batch);
    await this.write();
    // On a replica, the synced part of the log can end inside a record. Then nothing was read, and more must be synced.
    if (this.position === from) await syncLog(log, end);
  }
}

export function syncLog(log: CommitLog, offset: number): Promise<void> {
  return new Promise((resolve, reject) => {
    if (log.flushed >= offset) resolve();
    else if (log.isClosed) reject(new GantryError('IO', `the CommitLog was closed before ${offset} was synced`));
    else log.syncTo(offset, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

/** Returns the store time of the first record in the file that begins at `base`, or 0 if it has none. */
export async function timeOfFile(deps: RowDependencies, base: number): Promise<number> {
  let time = 0;
  if (base < deps.log.minimum || base >= deps.log.committed) return time;
  await new LogWalk(deps).some(base, deps.log.committed, (_bytes, record) => {
    time ||= record.storeTimestamp;
  });
  return time;
}

type Visit = (bytes: Uint8Array, record: RecordView) => void;

class LogWalk {
  readonly #log: CommitLog;
  readonly #window: LogWindow;
  readonly #record = new RecordView();
  readonly #reader = new LogReader();
  #onRead: () => void = () => {};

  constructor({ log, clock, logger }: RowDependencies) {
    this.#log = log;
    this.#window = new LogWindow(clock, logger, () => this.#onRead());
  }

  /** Visits as many records of [from, end) as one read returns. Returns where they end. */
  async some(from: number, end: number, visit: Visit): Promise<number> {
    for (;;) {
      if (from < this.#log.minimum) return this.#log.minimum;
      const read = new Promise<void>((resolve) => {
        this.#onRead = resolve;
      });
      const records = this.#window.at(this.#log, from);
      if (records !== undefined) return records.damagedTo ?? this.#visit(records, from, end, visit);
      await read;
      if (this.#window.hasFailed) throw new GantryError('IO', `the CommitLog cannot be read at ${from}`);
    }
  }

  #visit({ start, used, bytes }: Records, from: number, end: number, visit: Visit): number {
    const reader = this.#reader;
    const { fileSize } = this.#log;
    reader.setWindow(bytes, start, used, from - (from % fileSize) + fileSize);
    reader.position = from;
    for (let at = from; at < Math.min(start + used, end); at = reader.position) {
      const found = reader.next(Verify.STRUCTURE, this.#record);
      if (found === Found.FILE_END) break;
      if (found !== Found.RECORD) throw new GantryError('IO', `no record begins at ${at} of the log`);
      if (reader.position > end) return at;
      visit(bytes, this.#record);
    }
    return reader.position;
  }
}

// Keeps index, timed messages and open transactions in `rocksdbstore/` (`MessageStore.rows`). All rows derive from the
// log.
//
// These rules hold for all three kinds of rows:
//
// - a power failure ─► Rows are written only after the log has synced their records. Lost rows are made again.
// - the database is new, missing or behind ─► It is filled from the log while the broker runs. A search waits up to 2
//   s, then answers with what there is. See `gantryRocksDbRowsBehindBytes` in `gantry stats`.
// - the log was truncated ─► The rows of the lost records are removed.
// - corruption ─► A start moves the folder to `rocksdbstore.damaged` and builds a new one. Corruption found later is
//   logged, and needs a restart.
// - the settings are turned off ─► A database with rows is still opened, and what waits in it is finished. Remove the
//   folder only after that. Without the RocksDB library, the start logs an error.

import { errorText, everyLive, GantryError, RateLimitedWarning, type Timer, viewOf } from '../../common/index.ts';
import { type FileSystem, writeWhole } from '../../io/index.ts';
import { isDamage } from '../../io/rocksdb/index.ts';
import type { LogParts } from '../derived/dispatch/index.ts';
import { storeTimeIn } from '../log/scan/index.ts';
import { hasKey, type QueryResult } from '../read/index.ts';
import { IndexRows, type KeyQuery } from './index-rows.ts';
import type { LogFollower, RowDependencies } from './log-follower.ts';
import { TimerRows } from './timer-rows.ts';
import { TransRows } from './trans-rows.ts';

/** A start that finds this file builds the database again. */
export const DAMAGE_NOTE = 'gantry/rocksdbstore-damaged';
/** A search, and a stop, wait at most this long for rows that lag behind the log. */
const PATIENCE_MS = 2000;
const ANY_TIME = { type: 'K', from: 0, begin: 0, end: Number.MAX_SAFE_INTEGER, lastKey: undefined } as const;

export interface MessageRowsDependencies extends RowDependencies, LogParts {
  readonly fs: FileSystem;
}

export class MessageRows {
  readonly index: IndexRows;
  readonly trans: TransRows;
  readonly timer: TimerRows;
  /** Whether this start has replaced a damaged database. */
  readonly wasLost: boolean;
  readonly #deps: MessageRowsDependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #followers: LogFollower[];
  readonly #jobs = new Map<object, Promise<unknown>>();
  #beat: Timer | undefined;
  #users = 1;

  constructor(deps: MessageRowsDependencies, wasLost: boolean) {
    const { config, queueStores, clock, logger } = deps;
    this.wasLost = wasLost;
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.index = new IndexRows(deps);
    this.trans = new TransRows(deps, (topic) => queueStores.find(topic, 0)?.maxPhysicalEnd ?? 0);
    this.timer = new TimerRows(deps);
    this.#followers = [this.trans.follower];
    if (config.messageIndexEnable && config.indexRocksDBEnable) this.#followers.push(this.index.follower);
  }

  /** Returns whether searches by key read the rows, and not the index files. */
  get answersQueries(): boolean {
    const { indexFileReadEnable, indexFileWriteEnable } = this.#deps.config;
    return this.#followers.includes(this.index.follower) && !(indexFileReadEnable && indexFileWriteEnable);
  }

  /** Returns the number of bytes of the log that have no rows yet. */
  get behind(): number {
    const { dispatched, log } = this.#deps;
    return Math.max(0, ...this.#followers.map(({ position }) => dispatched() - Math.max(position, log.minimum)));
  }

  start(): void {
    const beat = (): void => {
      for (const follower of this.#followers) this.#run(follower, () => follower.catchUp());
      this.#run(this.index, () => this.index.clean());
    };
    this.#beat = everyLive(this.#deps.clock, () => this.#deps.config.flushIntervalCommitLog, beat);
    beat();
  }

  #run(owner: object, job: () => Promise<unknown>): void {
    if (this.#jobs.has(owner)) return;
    const done = job().catch((error: unknown) => this.report(error));
    this.#jobs.set(
      owner,
      done.then(() => this.#jobs.delete(owner)),
    );
  }

  /** Waits a short time for the rows of all dispatched records. Returns whether they are there. */
  async caughtUp(follower: LogFollower = this.index.follower): Promise<boolean> {
    return (await follower.catchUp(PATIENCE_MS).catch((error: unknown) => this.report(error))) === true;
  }

  /**
   * As in the index files, a search for a key also finds a unique key. With `below`, it works like `#newest`.
   * @throws GantryError
   */
  async query(query: KeyQuery, maxCount: number, below?: number): Promise<QueryResult> {
    await this.caughtUp();
    const find = (one: KeyQuery) =>
      below === undefined ? this.#find(one, maxCount) : this.#newest(one, below, maxCount);
    let records = await find(query);
    if (records.length === 0 && query.type === 'K' && !query.lastKey) records = await find({ ...query, type: 'U' });
    const { lastOffset, lastTime } = this.index;
    return { records, indexLastUpdateTimestamp: lastTime, indexLastUpdatePhyoffset: Math.max(0, lastOffset) };
  }

  /** Returns the offsets of all dispatched records that may have a key, newest first. @throws GantryError */
  async allCandidates(topic: string, key: string, type: KeyQuery['type'] = 'K'): Promise<number[]> {
    if (!(await this.index.follower.catchUp())) throw new GantryError('IO', 'the index may lack keys: it is paused');
    const query = { ...ANY_TIME, topic, key, type };
    const offsets = new Set<number>();
    for await (const offset of this.index.candidates(query)) offsets.add(offset);
    return [...offsets].sort((a, b) => b - a);
  }

  /** Returns the newest records with a key below a physical offset, oldest first. @throws GantryError */
  async #newest(query: KeyQuery, below: number, maxCount: number): Promise<Uint8Array[]> {
    const { key, topic, type } = query;
    const offsets = (await this.allCandidates(topic, key, type)).filter((offset) => offset < below);
    return (await this.#find(query, maxCount, offsets)).reverse();
  }

  /**
   * Returns the messages in the order of their rows, because the client asks for the next page by naming the last
   * message. RocketMQ sorts each page by offset, so its next page can repeat messages.
   */
  async #find(query: KeyQuery, maxCount: number, offsets?: number[]): Promise<Uint8Array[]> {
    const records: Uint8Array[] = [];
    try {
      for await (const offset of offsets ?? this.index.candidates(query)) {
        if (records.length >= maxCount) break;
        if (offset < query.from) continue;
        const record = offset < this.#deps.dispatched() ? await this.#deps.recordAt(offset) : undefined;
        if (record === undefined || !hasKey(record, query.topic, query.key, query.type)) continue;
        const time = storeTimeIn(viewOf(record), 0);
        if (offsets === undefined || (time >= query.begin && time <= query.end)) records.push(record);
      }
    } catch (error) {
      if (isDamage(error)) this.report(error);
      throw error;
    }
    return records;
  }

  /** Logs a failure of the database. Damage is noted for the next start. */
  report(error: unknown): void {
    const { fs, config } = this.#deps;
    let advice = 'it is tried again';
    try {
      if (isDamage(error)) {
        writeWhole(fs, `${config.storePathRootDir}/${DAMAGE_NOTE}`, error.message, false);
        advice = 'start the broker again, and the database is built from the log';
      }
    } catch {
      advice = 'stop the broker and remove the folder, and the database is built from the log';
    }
    this.#warnings.warn(advice, `${this.#deps.db.path} does not work (${errorText(error)}); ${advice}`);
  }

  /**
   * Removes the rows of all records from `offset` on, before the log is truncated there. No new rows are made until
   * `truncated` is called.
   * @throws GantryError
   */
  async beforeTruncation(offset: number): Promise<void> {
    for (const rows of [this.index, this.trans]) {
      await rows.follower.pause();
      await rows.follower.write();
      await rows.truncate(offset);
    }
  }

  truncated(): void {
    if (this.#beat !== undefined) for (const follower of this.#followers) follower.resume();
  }

  /** Called while the log is still open. */
  async close(): Promise<void> {
    this.#beat?.cancel();
    this.#beat = undefined;
    for (const follower of this.#followers) {
      await this.caughtUp(follower);
      await follower.pause();
    }
    await Promise.all(this.#jobs.values());
    await this.release();
  }

  /** Keeps the database open until `release`. The timer saves its progress after the store has closed. */
  retain(): void {
    this.#users++;
  }

  async release(): Promise<void> {
    if (--this.#users > 0) return;
    const { db } = this.#deps;
    await db.flush().catch((error: unknown) => this.report(error));
    await db.close();
  }
}

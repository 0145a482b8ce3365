// Keeps the index of message keys in RocksDB, in the family `default` (docs/formats/index-file.md). A message gets a
// row for each of its keys, one for its tag and one for its unique key. A row's key begins with the hour of the store
// time, so old rows can be removed as one range. RocketMQ calls this IndexRocksDBStore.

import { GantryError, HOUR_MS, viewOf, writeI64 } from '../../common/index.ts';
import { type Family, WriteBatch } from '../../io/rocksdb/index.ts';
import { copy, decodeMessages, type RecordView, SysFlag } from '../../message/index.ts';
import { RecordProperties } from '../derived/dispatch/index.ts';
import type { IndexType } from '../derived/index-file/index.ts';
import { LogFollower, type RowDependencies, type RowMaker, timeOfFile } from './log-follower.ts';
import { badRow, END_OF_ROWS, keyOf, LAST_OFFSET, numberAt, readPosition } from './row-database.ts';

const LAST_TIME = Buffer.from('lastStoreTimeStamp');
const AT = 0x40;
const BLANK = 0x20;
const KEY = 0x4b;
const TAG = 0x54;
const UNIQUE = 0x55;
/** Topic and properties are at most 32 KiB each. */
const MAX_KEY_BYTES = 66 * 1024;
/**
 * This limits the message id in the row of a key or tag. Otherwise one message with many keys could make 100 MB of
 * rows.
 */
const MAX_ID_BYTES = 128;
const ROWS_PER_SCAN = 64;

export interface KeyQuery {
  readonly topic: string;
  readonly key: string;
  readonly type: IndexType;
  readonly begin: number;
  readonly end: number;
  /** Records before this physical offset belong to a deleted topic of the same name. */
  readonly from: number;
  /** For a search in pages, this is the last row of the previous page: `hour@topic@type@key@uniqKey@offset`. */
  readonly lastKey: string | undefined;
}

export class IndexRows implements RowMaker {
  readonly lastEnd: number = Number.POSITIVE_INFINITY;
  readonly follower: LogFollower;
  /** The start of the last record that has rows, or -1. `lastTime` is the newest store time. */
  lastOffset = -1;
  lastTime = 0;
  readonly #deps: RowDependencies;
  readonly #family: Family;
  readonly #properties = new RecordProperties();
  readonly #key = new Uint8Array(MAX_KEY_BYTES);
  readonly #keyView = viewOf(this.#key);
  readonly #value = new Uint8Array(8);
  readonly #valueView = viewOf(this.#value);
  #cleanedTo = 0;

  constructor(deps: RowDependencies) {
    this.#deps = deps;
    this.#family = deps.db.family('default');
    this.follower = new LogFollower(deps, this);
  }

  /** Continues after the last record that has rows, if the log still has that record. */
  async load(): Promise<void> {
    const { db, log, logger, recordAt } = this.#deps;
    this.lastOffset = readPosition(db, this.#family, LAST_OFFSET) ?? -1;
    this.lastTime = readPosition(db, this.#family, LAST_TIME) ?? 0;
    if (this.lastOffset < log.minimum) return;
    const [last] = decodeMessages((await recordAt(this.lastOffset)) ?? new Uint8Array());
    if (last !== undefined && last.storeTimestamp <= this.lastTime) {
      this.follower.position = this.lastOffset + last.storeSize;
      return;
    }
    logger.warn(`${db.path}: the log has lost the last indexed record, at ${this.lastOffset}; the index is repaired`);
    await this.truncate(this.lastOffset >= log.committed ? log.committed : log.minimum);
  }

  take(bytes: Uint8Array, record: RecordView, batch: WriteBatch): void {
    const p = this.#properties;
    const time = record.storeTimestamp;
    if ((record.sysFlag & SysFlag.TRANSACTION_MASK) === SysFlag.TRANSACTION_ROLLBACK) return;
    p.scan(bytes, record.propertiesStart, record.propertiesEnd);
    // Unlike RocketMQ, keys get rows without a unique key too, as they do in the index files.
    const hasId = p.uniqKeyEnd > p.uniqKeyStart;
    if ((!hasId && p.keysEnd === p.keysStart) || time < HOUR_MS || !Number.isSafeInteger(time)) return;
    this.lastOffset = record.physicalOffset;
    this.lastTime = Math.max(this.lastTime, time);
    writeI64(this.#valueView, 0, time);
    writeI64(this.#keyView, 0, hourOf(time));
    this.#key[8] = AT;
    const typeAt = this.#append(bytes, record.topicStart, record.topicEnd, 9);
    for (let start = p.keysStart, end = start; start < p.keysEnd; start = ++end) {
      while (end < p.keysEnd && bytes[end] !== BLANK) end++;
      if (end > start) this.#put(batch, typeAt, KEY, bytes, start, end);
    }
    if (!hasId) return;
    if (p.tagsEnd > p.tagsStart) this.#put(batch, typeAt, TAG, bytes, p.tagsStart, p.tagsEnd);
    this.#put(batch, typeAt, UNIQUE, bytes, 0, 0);
  }

  #put(batch: WriteBatch, typeAt: number, type: number, bytes: Uint8Array, start: number, end: number): void {
    this.#key[typeAt] = type;
    this.#key[typeAt + 1] = AT;
    const idAt = end > start ? this.#append(bytes, start, end, typeAt + 2) : typeAt + 2;
    const { uniqKeyStart, uniqKeyEnd } = this.#properties;
    const idEnd = type === UNIQUE ? uniqKeyEnd : Math.min(uniqKeyEnd, uniqKeyStart + MAX_ID_BYTES);
    const offsetAt = this.#append(bytes, uniqKeyStart, idEnd, idAt);
    writeI64(this.#keyView, offsetAt, this.lastOffset);
    batch.put(this.#family, this.#key.subarray(0, offsetAt + 8), this.#value);
  }

  #append(bytes: Uint8Array, start: number, end: number, at: number): number {
    const next = copy(bytes, start, end, this.#key, at);
    this.#key[next] = AT;
    return next + 1;
  }

  seal(batch: WriteBatch): void {
    if (this.lastOffset < 0) batch.delete(this.#family, LAST_OFFSET);
    else batch.put(this.#family, LAST_OFFSET, keyOf(this.lastOffset));
    batch.put(this.#family, LAST_TIME, keyOf(this.lastTime));
  }

  /** Yields the offsets of the records that may have a key, in the order of the rows. @throws GantryError */
  async *candidates({ topic, key, type, begin, end, lastKey }: KeyQuery): AsyncGenerator<number> {
    const middle = `@${topic}@${type}@${key}@`;
    let from = lastKey ? rowAfter(lastKey) : undefined;
    let hour = from === undefined ? hourOf(Math.max(0, begin)) : numberAt(from);
    while (hour <= Math.min(end, this.lastTime)) {
      const prefix = keyOf(hour, middle);
      const range = { from: from?.compare(prefix) === 1 ? from : prefix, to: END_OF_ROWS };
      const offsets: number[] = [];
      [from, hour] = [undefined, Number.POSITIVE_INFINITY];
      await this.#deps.db.scan(this.#family, range, (row, value) => {
        this.#check(row, value);
        // The first row without the prefix reveals the next hour that has rows, so empty hours are skipped.
        if (!prefix.equals(row.subarray(0, prefix.length))) hour = Math.max(numberAt(prefix) + HOUR_MS, numberAt(row));
        else if (offsets.length === ROWS_PER_SCAN) [from, hour] = [Buffer.from(row), numberAt(row)];
        else if (numberAt(value) >= begin && numberAt(value) <= end) offsets.push(numberAt(row, row.length - 8));
        return hour === Number.POSITIVE_INFINITY;
      });
      yield* offsets;
    }
  }

  /** Durably removes the rows of all records from `offset` on. The follower must be paused. */
  async truncate(offset: number): Promise<void> {
    const { db, log } = this.#deps;
    this.follower.position = Math.min(this.follower.position, offset);
    if (this.lastOffset < offset) return;
    const batch = new WriteBatch();
    let last = -1;
    if (offset <= log.minimum) batch.deleteRange(this.#family, keyOf(0), END_OF_ROWS);
    else {
      const from = await this.#firstRowOf(Math.floor((offset - 1) / log.fileSize) * log.fileSize);
      await db.scan(this.#family, { from, to: END_OF_ROWS }, (row, value) => {
        this.#check(row, value);
        const place = numberAt(row, row.length - 8);
        if (place >= offset) batch.delete(this.#family, row);
        else last = Math.max(last, place);
        return true;
      });
    }
    this.lastOffset = last;
    this.seal(batch);
    await db.write(batch, 'synced');
    this.follower.position = offset;
  }

  /** Removes the rows of those hours whose records retention has removed from the log. */
  async clean(): Promise<void> {
    const { db, log } = this.#deps;
    const { minimum } = log;
    if (minimum <= this.#cleanedTo || this.lastOffset < 0) return;
    const range = { from: keyOf(0), to: await this.#firstRowOf(minimum) };
    let hasRows = false;
    await db.scan(this.#family, range, () => {
      hasRows = true;
      return false;
    });
    if (hasRows) {
      await db.write(new WriteBatch().deleteRange(this.#family, range.from, range.to), 'wal');
      await db.compact(this.#family, range);
    }
    this.#cleanedTo = minimum;
  }

  /**
   * Returns a key that sorts before the rows of all records from the log file at `base` on. It is an hour before that
   * file's first record, in case the clock was set back later.
   */
  async #firstRowOf(base: number): Promise<Buffer> {
    return keyOf(Math.max(0, hourOf(await timeOfFile(this.#deps, base)) - HOUR_MS));
  }

  #check(row: Buffer, value: Buffer): void {
    if (row.length < 16 || value.length !== 8) throw badRow(this.#deps.db, this.#family, row);
  }
}

function hourOf(timeMs: number): number {
  return timeMs - (timeMs % HOUR_MS);
}

function rowAfter(lastKey: string): Buffer {
  const [, hour, middle, offset] = /^(\d{1,15})(@.+@)(\d{1,15})$/s.exec(lastKey) ?? [];
  if (Number(hour) % HOUR_MS !== 0) {
    throw new GantryError('HEADER', 'lastKey must have the form hour@topic@type@key@uniqKey@offset');
  }
  return Buffer.concat([keyOf(Number(hour), middle), keyOf(Number(offset) + 1)]);
}

// Keeps open transactions in the family `trans` (docs/formats/waiting-messages.md). A half message adds a row, and the
// record of its end removes it. The rows are in memory too. RocketMQ calls this TransMessageRocksDBStore.

import { sameBytes } from '../../common/index.ts';
import { type Family, WriteBatch } from '../../io/rocksdb/index.ts';
import {
  decodeMessages,
  nameBytes,
  PropertyBytes,
  PropertyName,
  PropertyTable,
  type RecordView,
} from '../../message/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC, ROCKSDB_TRANS_OP_HALF_TOPIC } from '../../protocol/index.ts';
import type { Removal, RetentionFloor } from '../retention/index.ts';
import { LogFollower, type RowDependencies, type RowMaker } from './log-follower.ts';
import { badRow, END_OF_ROWS, keyOf, LAST_OFFSET, numberAt, readPosition } from './row-database.ts';

const TRANSACTION_CHECK_TIMES = nameBytes(PropertyName.TRANSACTION_CHECK_TIMES);
const HALF_BYTES = Buffer.from(ROCKSDB_TRANS_HALF_TOPIC);
const OP_BYTES = Buffer.from(ROCKSDB_TRANS_OP_HALF_TOPIC);
const { REAL_TOPIC, TRANSACTION_ID, TRANS_OFFSET } = PropertyBytes;
/**
 * These keys hold the offset and the store time of the last record that was applied to the rows. They are kept in the
 * family `default`, because a Java broker would mistake unknown keys in `trans` for transactions.
 */
const TAKEN_OFFSET = Buffer.from('gantryTransOffset');
const TAKEN_TIME = Buffer.from('gantryTransTimestamp');

export interface TransRow {
  /** The part of the row's key that follows the offset: `@topic@transactionId`. */
  readonly name: string;
  readonly size: number;
  checks: number;
}

export class TransRows implements RowMaker, RetentionFloor {
  readonly name = 'open transactions';
  readonly follower: LogFollower;
  /** The key is the physical offset of the half message. The oldest comes first. */
  readonly open: Map<number, TransRow> = new Map();
  /** Called with the offset of a half message when its row is removed. */
  onEnd: (offset: number) => void = () => {};
  readonly #deps: RowDependencies;
  readonly #endOf: (topic: string) => number;
  readonly #family: Family;
  readonly #own: Family;
  readonly #properties = new PropertyTable();
  #lastHalf = -1;
  #takenOffset = -1;
  #takenTime = 0;

  /** `endOf` returns where the last dispatched record of a topic ends in the log. */
  constructor(deps: RowDependencies, endOf: (topic: string) => number) {
    this.#deps = deps;
    this.#endOf = endOf;
    this.#family = deps.db.family('trans');
    this.#own = deps.db.family('default');
    this.follower = new LogFollower(deps, this);
  }

  get lastEnd(): number {
    return Math.max(this.#endOf(ROCKSDB_TRANS_HALF_TOPIC), this.#endOf(ROCKSDB_TRANS_OP_HALF_TOPIC));
  }

  async load(wasClean: boolean): Promise<void> {
    const { db, logger } = this.#deps;
    this.#lastHalf = readPosition(db, this.#family, LAST_OFFSET) ?? -1;
    const position = await this.#savedPosition(wasClean);
    if (position === undefined) {
      logger.warn(`${db.path}: the open transactions may not fit the log, and are read from it again`);
      return await this.#clear();
    }
    this.follower.position = position;
    db.scanSync(this.#family, { to: END_OF_ROWS }, (key, value) => {
      if (key.length <= 8 || value.length !== 8) throw badRow(db, this.#family, key);
      const checks = value.readInt32BE(0);
      const size = value.readInt32BE(4);
      this.open.set(numberAt(key), { name: key.toString('utf8', 8), size, checks });
      return true;
    });
  }

  /**
   * Returns the offset at which reading the log goes on, or undefined if the rows can't be trusted to match the log.
   */
  async #savedPosition(wasClean: boolean): Promise<number | undefined> {
    const { db, log, recordAt } = this.#deps;
    const taken = readPosition(db, this.#own, TAKEN_OFFSET) ?? -1;
    const offset = Math.max(taken, this.#lastHalf);
    if (offset < log.minimum) return log.minimum;
    // A Java broker changes rows before the log is synced. It may have removed the row of a transaction whose end was
    // then lost.
    if (!wasClean && offset !== taken) return undefined;
    const [last] = decodeMessages((await recordAt(offset)) ?? new Uint8Array());
    if (last?.topic !== ROCKSDB_TRANS_HALF_TOPIC && last?.topic !== ROCKSDB_TRANS_OP_HALF_TOPIC) return undefined;
    if (offset === taken && last.storeTimestamp !== readPosition(db, this.#own, TAKEN_TIME)) return undefined;
    this.#takenOffset = offset;
    return offset + last.storeSize;
  }

  take(bytes: Uint8Array, record: RecordView, batch: WriteBatch): void {
    const isHalf = isOf(bytes, record, HALF_BYTES);
    if (!isHalf && !isOf(bytes, record, OP_BYTES)) return;
    const properties = this.#properties;
    properties.read(bytes, record.propertiesStart, record.propertiesEnd);
    this.#takenOffset = record.physicalOffset;
    this.#takenTime = record.storeTimestamp;
    if (isHalf) {
      const name = `@${properties.get(REAL_TOPIC) ?? ''}@${properties.get(TRANSACTION_ID) ?? ''}`;
      // A copy that frees an old file of the log brings the checks of its original along.
      const earlier = properties.get(TRANSACTION_CHECK_TIMES) ?? '';
      const checks = this.open.get(record.physicalOffset)?.checks ?? (/^\d{1,9}$/.test(earlier) ? Number(earlier) : 0);
      this.#lastHalf = record.physicalOffset;
      this.#put(batch, record.physicalOffset, { name, size: record.totalSize, checks });
    } else this.#remove(batch, Number(properties.get(TRANS_OFFSET)));
  }

  seal(batch: WriteBatch): void {
    if (this.#lastHalf > 0) batch.put(this.#family, LAST_OFFSET, keyOf(this.#lastHalf));
    batch.put(this.#own, TAKEN_OFFSET, keyOf(this.#takenOffset)).put(this.#own, TAKEN_TIME, keyOf(this.#takenTime));
  }

  /** Saves how often the producer was asked. */
  async setChecks(offset: number, checks: number): Promise<void> {
    const row = this.open.get(offset);
    if (row !== undefined) await this.#deps.db.write(this.#put(new WriteBatch(), offset, { ...row, checks }), 'wal');
  }

  /** Removes the row of a half message that can't be read. */
  drop(offset: number): Promise<void> {
    return this.#deps.db.write(this.#remove(new WriteBatch(), offset), 'wal');
  }

  /**
   * A truncation may remove the record that ended a transaction, which is then open again. So all rows are made again.
   * The follower must be paused.
   */
  async truncate(offset: number): Promise<void> {
    this.follower.position = Math.min(this.follower.position, offset);
    if (this.#takenOffset >= offset) await this.#clear();
  }

  needed({ start, end, moves }: Removal): number {
    const halves = moves.find(({ topic }) => topic === ROCKSDB_TRANS_HALF_TOPIC);
    if (halves === undefined) return 0;
    if (this.follower.position < end) return halves.to - halves.from;
    return [...this.open.keys()].filter((offset) => offset >= start && offset < end).length;
  }

  #put(batch: WriteBatch, offset: number, row: TransRow): WriteBatch {
    const value = Buffer.allocUnsafe(8);
    value.writeInt32BE(row.size, value.writeInt32BE(row.checks));
    this.open.set(offset, row);
    return batch.put(this.#family, keyOf(offset, row.name), value);
  }

  #remove(batch: WriteBatch, offset: number): WriteBatch {
    const row = this.open.get(offset);
    this.open.delete(offset);
    this.onEnd(offset);
    return row === undefined ? batch : batch.delete(this.#family, keyOf(offset, row.name));
  }

  #clear(): Promise<void> {
    this.open.clear();
    this.follower.position = 0;
    this.#lastHalf = this.#takenOffset = -1;
    const batch = new WriteBatch().deleteRange(this.#family, keyOf(0), END_OF_ROWS);
    return this.#deps.db.write(batch.delete(this.#family, LAST_OFFSET).delete(this.#own, TAKEN_OFFSET), 'synced');
  }
}

function isOf(bytes: Uint8Array, { topicStart, topicEnd }: RecordView, topic: Uint8Array): boolean {
  return topicEnd - topicStart === topic.length && sameBytes(bytes, topicStart, topic, 0, topic.length);
}

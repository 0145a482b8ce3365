// Keeps timed messages in the family `timer` (docs/formats/waiting-messages.md). Changes wait in memory until the log
// has synced their records: otherwise a recall or a newer copy could remove a row, and then be lost itself in a power
// failure.

import { viewOf, WorkQueue, writeI64 } from '../../common/index.ts';
import { type Database, type Family, WriteBatch } from '../../io/rocksdb/index.ts';
import { TIMER_TOPIC } from '../../protocol/index.ts';
import type { Removal, RetentionFloor } from '../retention/index.ts';
import { type RowDependencies, syncLog } from './log-follower.ts';
import { badRow, END_OF_ROWS, keyOf, numberAt, readPosition } from './row-database.ts';

const QUEUE_OFFSET = Buffer.from('sys_topic_scan_offset_checkpoint');
const DONE_MS = Buffer.from('timeline_checkpoint');
const VALUE_BYTES = 12;
/** As in RocketMQ, delivered rows are kept this long, because a new master may set a slave's timer back. */
const KEPT_MS = 1_800_000;
/** If waiting rows point into a file of the CommitLog, they are not counted again for this long. */
const COUNT_MS = 60_000;

export interface RecordPlace {
  readonly physicalOffset: number;
  readonly storeSize: number;
}

/** The key is valid only during the call. Returns false to end the scan. */
export type TimerRowVisitor = (timeMs: number, offset: number, size: number, key: Buffer) => boolean;

interface Change {
  readonly key: Buffer;
  /** -1 removes the row. */
  readonly offset: number;
  readonly size: number;
}

export class TimerRows implements RetentionFloor {
  readonly name = 'timer messages';
  /** The saved offset in the timer's queue. The messages before it are in the rows or in the wheel. */
  queueOffset: number | undefined;
  /** How far the queue was read before the last stop. It keeps its value when `load` sets `queueOffset` back to 0. */
  knownOffset = 0;
  /** The saved time before which all rows are delivered. */
  doneMs: number | undefined;
  /** The number of undelivered rows for each due time, as `load` has found them. */
  counts: Map<number, number> = new Map();
  /** Returns the physical offset before which the broker has replaced all waiting records by durable copies. */
  releasedBelow: () => number = () => 0;
  readonly #deps: RowDependencies;
  readonly #family: Family;
  readonly #changes = new Map<string, Change>();
  /** The changes come from records that end before this offset. */
  #logEnd = 0;
  readonly #writing = new WorkQueue();
  #cleanedMs = 0;
  #needed = { start: -1, atMs: 0, rows: 0, queueOffset: 0 };

  constructor(deps: RowDependencies) {
    this.#deps = deps;
    this.#family = deps.db.family('timer');
  }

  /** Returns whether a timer has ever used the family. */
  get isUsed(): boolean {
    return this.queueOffset !== undefined || this.doneMs !== undefined;
  }

  get unwritten(): number {
    return this.#changes.size;
  }

  /**
   * Reads the saved progress and counts the waiting rows. Rows whose records the log has lost are removed. Such a row
   * may have replaced that of an older copy of its message, so in this case the whole queue is read again.
   */
  async load(logEnd: number, queueMax: number): Promise<void> {
    const { db } = this.#deps;
    this.queueOffset = readPosition(db, this.#family, QUEUE_OFFSET);
    this.doneMs = readPosition(db, this.#family, DONE_MS);
    this.knownOffset = Math.min(this.queueOffset ?? 0, queueMax);
    this.counts = new Map();
    const lost = new WriteBatch();
    await this.scan(this.doneMs ?? 0, undefined, (timeMs, offset, size, key) => {
      if (offset + size > logEnd) lost.delete(this.#family, key);
      else this.counts.set(timeMs, (this.counts.get(timeMs) ?? 0) + 1);
      return true;
    });
    if (lost.count === 0 && (this.queueOffset ?? 0) <= queueMax) return;
    this.queueOffset = 0;
    await db.write(lost.put(this.#family, QUEUE_OFFSET, keyOf(0)), 'synced');
  }

  /** Returns the physical offset in a row, or -1 if there is none. It may wait for the disk. */
  find(timeMs: number, id: string): number {
    const change = this.#changes.get(`${timeMs} ${id}`);
    return change?.offset ?? offsetInRow(this.#deps.db, timeMs, id);
  }

  put(timeMs: number, id: string, message: RecordPlace): void {
    this.#change(timeMs, id, message.physicalOffset, message);
  }

  remove(timeMs: number, id: string, order: RecordPlace): void {
    this.#change(timeMs, id, -1, order);
  }

  #change(timeMs: number, id: string, offset: number, { physicalOffset, storeSize }: RecordPlace): void {
    this.#changes.set(`${timeMs} ${id}`, { key: keyOf(timeMs, id), offset, size: storeSize });
    this.#logEnd = Math.max(this.#logEnd, physicalOffset + storeSize);
  }

  /** Writes the changes, so that scans see them. After a failure they still wait. */
  write(): Promise<void> {
    return this.#writing.run(() => this.#write());
  }

  async #write(): Promise<void> {
    const { db, log } = this.#deps;
    const changes = [...this.#changes];
    if (changes.length === 0) return;
    await syncLog(log, Math.min(this.#logEnd, log.committed));
    const batch = new WriteBatch();
    const value = new Uint8Array(VALUE_BYTES);
    const view = viewOf(value);
    for (const [, { key, offset, size }] of changes) {
      view.setInt32(0, size);
      writeI64(view, 4, offset);
      if (offset < 0) batch.delete(this.#family, key);
      else batch.put(this.#family, key, value);
    }
    await db.write(batch, 'wal');
    for (const [name, change] of changes) if (this.#changes.get(name) === change) this.#changes.delete(name);
  }

  /** Visits the written rows from a time or a key on, and before `toMs`. */
  scan(from: number | Buffer, toMs: number | undefined, visit: TimerRowVisitor): Promise<void> {
    const { db } = this.#deps;
    const to = toMs === undefined ? END_OF_ROWS : keyOf(toMs);
    return db.scan(this.#family, { from: typeof from === 'number' ? keyOf(from) : from, to }, (key, value) => {
      if (key.length < 8 || value.length !== VALUE_BYTES || value.readInt32BE(0) <= 0) {
        throw badRow(db, this.#family, key);
      }
      return visit(numberAt(key), numberAt(value, 4), value.readInt32BE(0), key);
    });
  }

  /** Makes all changes durable, together with the offset in the queue and the time up to which rows are delivered. */
  async save(queueOffset: number, doneMs: number): Promise<void> {
    await this.write();
    if (queueOffset === this.queueOffset && doneMs === this.doneMs) return;
    const batch = new WriteBatch().put(this.#family, QUEUE_OFFSET, keyOf(queueOffset));
    if (doneMs - this.#cleanedMs > KEPT_MS) {
      batch.deleteRange(this.#family, keyOf(0), keyOf(doneMs - KEPT_MS));
      this.#cleanedMs = doneMs;
    }
    await this.#deps.db.write(batch.put(this.#family, DONE_MS, keyOf(doneMs)), 'synced');
    this.queueOffset = queueOffset;
    this.doneMs = doneMs;
  }

  /** Durably removes the rows of [fromMs, toMs) whose records start before `offset`. */
  async removeBefore(fromMs: number, toMs: number, offset: number): Promise<void> {
    const batch = new WriteBatch();
    await this.scan(fromMs, toMs, (_timeMs, place, _size, key) => {
      if (place < offset) batch.delete(this.#family, key);
      return true;
    });
    await this.#deps.db.write(batch, 'synced');
  }

  async prepare({ start, end }: Pick<Removal, 'start' | 'end'>): Promise<void> {
    const atMs = this.#deps.clock.monotonic();
    const last = this.#needed;
    if (!this.isUsed || end <= this.releasedBelow()) return;
    if (last.start === start && last.rows > 0 && atMs - last.atMs < COUNT_MS) return;
    const needed = { start, atMs, rows: 0, queueOffset: this.queueOffset ?? 0 };
    await this.scan(this.doneMs ?? 0, undefined, (_timeMs, offset) => {
      if (offset >= start && offset < end) needed.rows++;
      return true;
    }).catch(() => needed.rows++);
    this.#needed = needed;
  }

  needed({ end, moves }: Removal): number {
    const move = moves.find(({ topic }) => topic === TIMER_TOPIC);
    if (!this.isUsed || move === undefined || end <= this.releasedBelow()) return 0;
    return this.#needed.rows + Math.max(0, move.to - Math.max(move.from, this.#needed.queueOffset));
  }
}

export function offsetInRow(db: Database, timeMs: number, id: string): number {
  const value = db.getSync(db.family('timer'), keyOf(timeMs, id));
  return value?.length === VALUE_BYTES ? numberAt(value, 4) : -1;
}

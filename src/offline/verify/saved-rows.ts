// Reads the queues in a RocksDB without opening the store. Their units look like those of files, so every tool reads
// both.

import { errorText, firstReached, peekI64, viewOf } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { type Database, openDatabase } from '../../io/rocksdb/index.ts';
import {
  BOUND_FAMILY,
  CHECKPOINT_KEY,
  CQ_UNIT_BYTES,
  FILLER_SIZE,
  parseBoundRow,
  parseCheckpoint,
  queueOffsetOfKey,
  ROW_UNIT_BYTES,
  UNIT_FAMILY,
  unitOffset,
  unitRange,
  unitSize,
} from '../../store/index.ts';
import { QueueFiles, type UnitBytes } from './queue-files.ts';

const BLOCK_UNITS = 32;
/** Rows have no files. Checks that measure distances in files use RocketMQ's default file length. */
const FILE_BYTES = 6_000_000;

/** The queue offsets [first, end) of a queue. */
interface Bounds {
  first: number;
  end: number;
}

/** Returns false to end the scan. */
type UnitVisitor = (queueOffset: number, value: Buffer) => boolean;

export class SavedRows {
  readonly path: string;
  /** All records that end by this physical offset have their units. */
  readonly dispatched: number;
  readonly #database: Database;
  readonly #topics = new Map<string, Map<number, Bounds>>();
  readonly #onDamage: (reason: string) => void;

  /**
   * Rows that later turn out to be unreadable are treated as missing, and reported to `onDamage`. @throws GantryError
   */
  constructor(fs: FileSystem, path: string, onDamage: (reason: string) => void) {
    const families = { [UNIT_FAMILY]: {}, [BOUND_FAMILY]: {} };
    this.path = path;
    this.#onDamage = onDamage;
    this.#database = openDatabase({ fs }, path, { families, readOnly: true, neededBy: path });
    try {
      const family = this.#database.family(BOUND_FAMILY);
      this.dispatched = parseCheckpoint(this.#database.getSync(family, CHECKPOINT_KEY));
      this.#database.scanSync(family, {}, (key, value) => this.#takeBound(key, value));
    } catch (error) {
      void this.close();
      throw error;
    }
  }

  /** A topic's maximum rows come first. Java also writes a minimum for queues that never had a message. */
  #takeBound(key: Buffer, value: Buffer): true {
    const row = parseBoundRow(key, value);
    if (row === undefined || !Number.isSafeInteger(row.queueOffset + 1)) {
      if (!key.equals(CHECKPOINT_KEY)) this.#onDamage(`the row ${key.toString('hex', 0, 300)} is no bound of a queue`);
      return true;
    }
    const { topic, queueId, queueOffset } = row;
    const queues = this.#topics.get(topic) ?? new Map<number, Bounds>();
    const bounds = queues.get(queueId);
    if (bounds !== undefined) {
      bounds.first = Math.max(0, Math.min(queueOffset, bounds.end));
    } else if (row.bound === 'max' && queueOffset >= 0) {
      this.#topics.set(topic, queues.set(queueId, { first: 0, end: queueOffset + 1 }));
    }
    return true;
  }

  get topics(): string[] {
    return [...this.#topics.keys()].sort();
  }

  has(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /**
   * Each queue begins at its first unit whose record is in the log, because a compaction may have left any of the
   * expired rows.
   */
  *queuesOf(topic: string, logStart: number): Generator<QueueFiles> {
    for (const [queueId, { first, end }] of this.#topics.get(topic) ?? []) {
      const next = (from: number): { queueOffset: number; isLive: boolean } => {
        let found = { queueOffset: end, isLive: true };
        this.#scan(topic, queueId, from, end, (queueOffset, value) => {
          if (unitSize(viewOf(value), 0) === FILLER_SIZE) return true;
          found = { queueOffset, isLive: unitOffset(viewOf(value), 0) >= logStart };
          return false;
        });
        return found;
      };
      const oldest = next(first);
      const { queueOffset } = oldest.isLive
        ? oldest
        : next(firstReached(oldest.queueOffset, end, (n) => next(n).isLive));
      yield new QueueFiles(this.unitsOf(topic, queueId), topic, queueId, false, { first: queueOffset, end });
    }
  }

  /** Rows outside the queue's bounds are ignored, because a truncation does not delete them. */
  unitsOf(topic: string, queueId: number): UnitBytes {
    const { first = 0, end = 0 } = this.#topics.get(topic)?.get(queueId) ?? {};
    return new RowBytes(this.path, `${topic} queue ${queueId}`, (from, to, visit) =>
      this.#scan(topic, queueId, Math.max(first, from), Math.min(end, to), visit),
    );
  }

  close(): Promise<void> {
    return this.#database.close();
  }

  #scan(topic: string, queueId: number, from: number, to: number, visit: UnitVisitor): void {
    if (from >= to) return;
    try {
      this.#database.scanSync(this.#database.family(UNIT_FAMILY), unitRange(topic, queueId, from, to), (key, value) => {
        const queueOffset = queueOffsetOfKey(key);
        return value.length !== ROW_UNIT_BYTES || queueOffset < from || queueOffset >= to || visit(queueOffset, value);
      });
    } catch (error) {
      this.#onDamage(errorText(error));
    }
  }
}

type Scan = (from: number, to: number, visit: UnitVisitor) => void;

/** A missing row reads as zeros. */
class RowBytes implements UnitBytes {
  readonly files = [];
  readonly foreign = [];
  readonly odd = [];
  readonly fileBytes = FILE_BYTES;
  readonly folder: string;
  readonly #name: string;
  readonly #scan: Scan;
  #block = Buffer.allocUnsafe(BLOCK_UNITS * ROW_UNIT_BYTES);
  view: DataView = viewOf(this.#block);
  /** The queue offset at the block's beginning. */
  #from = -1;

  constructor(folder: string, name: string, scan: Scan) {
    this.folder = folder;
    this.#name = name;
    this.#scan = scan;
  }

  at(position: number): number {
    const queueOffset = position / CQ_UNIT_BYTES;
    const count = this.#block.length / ROW_UNIT_BYTES;
    const from = queueOffset - (queueOffset % count);
    if (from !== this.#from) {
      this.#from = from;
      this.#block.fill(0);
      this.#scan(from, from + count, (n, value) => value.copy(this.#block, (n - from) * ROW_UNIT_BYTES) > 0);
    }
    return (queueOffset - from) * ROW_UNIT_BYTES;
  }

  widen(blockBytes: number): void {
    this.#block = Buffer.allocUnsafe((blockBytes / CQ_UNIT_BYTES) * ROW_UNIT_BYTES);
    this.view = viewOf(this.#block);
    this.#from = -1;
  }

  isZero(at: number, length: number): boolean {
    return this.#block.subarray(at, at + length).every((byte) => byte === 0);
  }

  storeTime(at: number): number {
    return peekI64(this.view, at + CQ_UNIT_BYTES);
  }

  place(position: number): ReturnType<UnitBytes['place']> {
    return { file: this.folder, byte: 0, row: `${this.#name} offset ${position / CQ_UNIT_BYTES}` };
  }
}

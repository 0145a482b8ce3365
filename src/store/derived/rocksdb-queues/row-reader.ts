// Reads units from RocksDB once they are no longer in their queue's tail. Each read takes a trip to a thread, so pulls
// go through a cache of blocks of units. A missing row reads as zeros, like a damaged unit in a file.

import { GantryError, setNewest } from '../../../common/index.ts';
import type { Database, Family, RowVisitor } from '../../../io/rocksdb/index.ts';
import { type Steps, waitFor } from '../../log/segment/index.ts';
import type { ConsumeQueue } from '../consume-queue/consume-queue.ts';
import { CQ_UNIT_BYTES } from '../consume-queue/unit.ts';
import { queueOffsetOfKey, ROW_UNIT_BYTES, UNIT_FAMILY, unitRange } from './queue-rows.ts';

const BLOCK_UNITS = 256;
const MIN_BLOCKS = 16;

interface Block {
  readonly from: number;
  readonly end: number;
  readonly bytes: Uint8Array;
  /** It is undefined once the block has been read. */
  loading: Promise<void> | undefined;
}

export class RowReader {
  readonly #database: Database;
  readonly #family: Family;
  readonly #onError: (error: unknown) => void;
  readonly #maxBlocks: number;
  /** The key is made of the numbers of queue and block. The least recently used block comes first. */
  readonly #blocks = new Map<string, Block>();
  /**
   * The number of each queue in the keys of `#blocks`. A queue that is truncated gets a new one, so its old blocks are
   * not found.
   */
  readonly #numbers = new WeakMap<ConsumeQueue, number>();
  #nextNumber = 0;

  constructor(database: Database, cacheBytes: number, onError: (error: unknown) => void) {
    this.#database = database;
    this.#family = database.family(UNIT_FAMILY);
    this.#onError = onError;
    this.#maxBlocks = Math.max(MIN_BLOCKS, cacheBytes / BLOCK_UNITS / CQ_UNIT_BYTES);
  }

  /** Call this when a queue is truncated. */
  forget(queue: ConsumeQueue): void {
    this.#numbers.delete(queue);
  }

  /** See QueueStore.fetchUnits. */
  *readCached(queue: ConsumeQueue, queueOffset: number, end: number, target: Uint8Array): Steps<number> {
    const start = queueOffset - (queueOffset % BLOCK_UNITS);
    const key = `${this.#numberOf(queue)} ${start}`;
    let block = this.#blocks.get(key);
    if (block === undefined || queueOffset < block.from || queueOffset >= block.end) {
      block = this.#fetch(queue, key, queueOffset, Math.min(start + BLOCK_UNITS, queue.tailStart));
    }
    setNewest(this.#blocks, key, block, this.#maxBlocks);
    // The reader holds on to its block, so an eviction during the wait does it no harm.
    const { loading } = block;
    if (loading !== undefined) yield* waitFor(() => loading);
    const count = Math.min(end, block.end) - queueOffset;
    const at = (queueOffset - block.from) * CQ_UNIT_BYTES;
    target.set(block.bytes.subarray(at, at + count * CQ_UNIT_BYTES));
    return count;
  }

  readSync(queue: ConsumeQueue, from: number, end: number, target: Uint8Array): void {
    const { visit, check } = this.#collect(queue, from, end, target);
    try {
      this.#database.scanSync(this.#family, unitRange(queue.topic, queue.queueId, from, end), visit);
    } catch (error) {
      this.#onError(error);
      throw error;
    }
    check();
  }

  async read(queue: ConsumeQueue, from: number, end: number, target: Uint8Array): Promise<void> {
    const { visit, check } = this.#collect(queue, from, end, target);
    try {
      await this.#database.scan(this.#family, unitRange(queue.topic, queue.queueId, from, end), visit);
    } catch (error) {
      this.#onError(error);
      throw error;
    }
    check();
  }

  /** `visit` copies rows to `target`, and `check` reports if some were missing. */
  #collect(queue: ConsumeQueue, from: number, end: number, target: Uint8Array): { visit: RowVisitor; check(): void } {
    const number = this.#numberOf(queue);
    let missing = end - from;
    target.fill(0, 0, missing * CQ_UNIT_BYTES);
    return {
      visit: (key, value) => {
        if (value.length !== ROW_UNIT_BYTES) return true;
        const at = (queueOffsetOfKey(key) - from) * CQ_UNIT_BYTES;
        for (let i = 0; i < CQ_UNIT_BYTES; i++) target[at + i] = value[i]!;
        return --missing > 0;
      },
      check: () => {
        // A truncation or retention may have deleted rows during the read.
        if (missing === 0 || this.#numbers.get(queue) !== number || from < queue.minOffset) return;
        const what = `${queue.topic} queue ${queue.queueId} lacks ${missing} of its units from ${from} to ${end - 1}`;
        this.#onError(new GantryError('STORE_DAMAGED', `${this.#database.path}: ${what}`));
      },
    };
  }

  #fetch(queue: ConsumeQueue, key: string, from: number, end: number): Block {
    const bytes = new Uint8Array((end - from) * CQ_UNIT_BYTES);
    const loading = this.read(queue, from, end, bytes);
    const block: Block = { from, end, bytes, loading };
    loading.then(
      () => {
        block.loading = undefined;
      },
      () => this.#blocks.delete(key),
    );
    return block;
  }

  #numberOf(queue: ConsumeQueue): number {
    if (!this.#numbers.has(queue)) this.#numbers.set(queue, this.#nextNumber++);
    return this.#numbers.get(queue)!;
  }
}

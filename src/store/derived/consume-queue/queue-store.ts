// The interface through which the store uses its plain ConsumeQueues, wherever their units are stored: in files
// (consume-queue-store.ts), in RocksDB (rocksdb-queues.ts), or in both (combined-queues.ts). A queue itself knows its
// minimum, maximum and next offset, and holds its newest units. RocketMQ calls this ConsumeQueueStoreInterface.

import type { Done } from '../../../io/index.ts';
import type { Steps } from '../../log/segment/index.ts';
import type { ConsumeQueue, UnitPut } from './consume-queue.ts';

/** The queues of one topic. */
export interface TopicQueues {
  readonly topic: string;
  /** The index is the queueId, so there may be holes. The array is emptied when the topic is removed. */
  readonly queues: ConsumeQueue[];
}

export type CreationListener = (topic: string, queueId: number) => void;

export interface QueueStore {
  // --- Finding

  find(topic: string, queueId: number): ConsumeQueue | undefined;
  /** A new queue is in memory only. The topic must pass `canBeFolder`. */
  findOrCreate(topic: string, queueId: number): ConsumeQueue;
  /** Returns all queues of a topic; an empty entry is created if there are none. */
  topic(topic: string): TopicQueues;
  /**
   * Returns the light queue with the name `bytes[start, end)`, if it exists. Only the first lookup creates a string.
   */
  light(bytes: Uint8Array, start: number, end: number): ConsumeQueue | undefined;
  has(topic: string): boolean;
  /** The queues of a topic follow one another. */
  all(): IterableIterator<ConsumeQueue>;
  /** Adds a listener that is called for each queue that is created from now on. */
  onCreated(listener: CreationListener): void;

  // --- Writing

  /** Stores a unit in memory (see ConsumeQueue.put). `time` is the record's store time. */
  put(
    queue: ConsumeQueue,
    physicalOffset: number,
    size: number,
    tagsCode: number,
    queueOffset: number,
    time: number,
  ): UnitPut;
  /**
   * Writes a unit over a damaged one. It does not sync: if a power failure undoes the write, the damage is found and
   * repaired again. Returns false if the unit is not read from a file.
   * @throws GantryError IO, DISK_FULL.
   */
  repairUnit?(queue: ConsumeQueue, queueOffset: number, unit: Uint8Array): boolean;
  /** Lets a new queue begin at `queueOffset`, because its earlier messages are gone from the log. */
  beginAt(queue: ConsumeQueue, queueOffset: number): void;
  /**
   * Does a limited share of the writing. Call it in each turn that put something. Returns true if another call would do
   * more.
   */
  sweep(): boolean;
  /**
   * Returns a promise if too many units wait to be written. No more should be put until it has settled. It rejects if
   * they cannot be written.
   */
  backlog(): Promise<void> | undefined;
  /** Syncs the open files that have at least `leastPages` unsynced pages (flushConsumeQueueLeastPages). */
  syncPages(leastPages: number, done: Done): void;
  /**
   * Makes durable all changes before the call. Only one flush may run at a time. After an error, the next one tries
   * again.
   */
  flush(done: Done): void;
  /** Whether nothing waits to be written or synced. */
  readonly isDurable: boolean;
  /** The cost of a flush, as a number of files to sync. */
  readonly toFlush: number;
  /** The progress of a flush: `moved` grows with each write and sync, `left` counts what is still to do. */
  readonly flushState: { moved: number; left: number };
  /** The number of bytes on disk. */
  readonly storedBytes: number;

  // --- Reading. Each copies up to `count` units of CQ_UNIT_BYTES to `target`, and returns their number.

  /** This is the read for consumers. @throws GantryError IO, STORE_DAMAGED. */
  fetchUnits(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Steps<number>;
  /** May block on the disk. */
  readUnitsSync(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): number;
  /** Reads in a thread, outside the disk's budget, for background work. @throws GantryError IO, STORE_DAMAGED. */
  readUnitsOnce(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Promise<number>;

  // --- Truncating and removing

  /**
   * Removes the units from `queueOffset` on. With `force`, the disk is cleared even if no unit is known to be stored
   * there.
   */
  truncate(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number, force?: boolean): void;
  /** Removes the units from `queueOffset` on from memory. They stay on disk until they are overwritten or truncated. */
  dropTail(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number): void;
  /** Returns whether `dropTail` left old units on disk that are still past the queue's end. */
  hasOldUnits(queue: ConsumeQueue): boolean;
  /**
   * Lowers the checkpoint that RocksDB keeps in a row, so that it doesn't cover records from this physical offset on.
   */
  doubtFrom(physicalOffset: number): void;
  /** Makes earlier truncations and removals durable. */
  syncTruncations(): Promise<void>;
  /** Removes all units of a queue, which then begins at 0 again. */
  clear(queue: ConsumeQueue): void;
  /** Returns whether `removeExpired` has work to do below the queue's minimum. */
  hasExpired(queue: ConsumeQueue): boolean;
  /** Does one step of that work. Returns the number of files that were removed. @throws GantryError IO. */
  removeExpired(queue: ConsumeQueue): Promise<number>;
  removeQueue(queue: ConsumeQueue): void;
  /** Removes all queues of a topic. */
  remove(topic: string): void;
  removeAll(): void;

  /** Closes the files or the database without a flush. */
  close(): Promise<void> | undefined;
}

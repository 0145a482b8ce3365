// Counts the memory that the jobs (popped, unfinished messages) of a broker take. When that exceeds the limit, JobRebuild
// decides which unordered group's jobs are forgotten.
//
// The sharding keys of groups that are ordered by key can't be forgotten, because finished messages would be delivered
// again. So their tables ask before they grow, and the answer depends on how much of the limit all keys take:
//
//   less than 1/4   every table may grow
//   less than 1/2   a large table may add keys, but no further errors or cached offsets
//   less than 3/4   only small tables may grow, so that one group's outage does not stop the other groups

const MIB = 1024 * 1024;
/** The rest of the broker needs this much of a small heap. */
const RESERVED_BYTES = 64 * MIB;
/** Even the smallest heap must count the pops of one busy second, which a rebuild reads before their acknowledgements. */
const MIN_HEAP_SHARE = 1 / 3;
const MIN_LIMIT_BYTES = 4 * MIB;
const MAX_HEAP_SHARE = 5 / 8;
/** In a small container the heap's limit is beyond reach, and garbage takes as much memory again as the tables do. */
const MAX_MEMORY_SHARE = 1 / 4;

/** The timer keeps this much for each cancelled retry, until the time at which that retry would have been due. */
const CANCELLATION_BYTES = 120;
/** The tables of unordered groups keep this share of the limit, however many cancelled retries and keys there are. */
const MIN_TABLE_SHARE = 1 / 8;
const MAX_DETAIL_SHARE = 1 / 4;
const MAX_LARGE_KEY_SHARE = 1 / 2;
const MAX_KEY_SHARE = 3 / 4;
/** A table of keys is small while it takes less than this share of the memory that is left for keys. */
const MAX_SMALL_TABLE_SHARE = 1 / 16;
const MINUTE_MS = 60_000;

/** Returns how many bytes the jobs may take in a heap of `heapBytes`, in a process that may use `memoryBytes`. */
export function jobBytesFor(heapBytes: number, memoryBytes: number): number {
  const spare = Math.max(heapBytes - RESERVED_BYTES, heapBytes * MIN_HEAP_SHARE);
  const inHeap = Math.min(spare, heapBytes * MAX_HEAP_SHARE);
  return Math.max(MIN_LIMIT_BYTES, Math.min(inHeap, memoryBytes * MAX_MEMORY_SHARE));
}

export class JobBudget {
  readonly #limitBytes: number;
  #usedBytes = 0;
  #keyBytes = 0;
  /** The number of cancelled retries, by the minute after which the timer has forgotten them. */
  readonly #cancellations = new Map<number, number>();
  #cancellationBytes = 0;
  #onExceeded: (() => void) | undefined;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  /** What the tables, the sharding keys and the cancelled retries take. */
  get usedBytes(): number {
    const unforgettable = this.#keyBytes + this.#cancellationBytes;
    return this.#usedBytes + Math.min(unforgettable, this.limitBytes * (1 - MIN_TABLE_SHARE));
  }

  /** `listener` is called at the end of each change of a table that has grown beyond the limit. */
  whenExceeded(listener: () => void): void {
    this.#onExceeded = listener;
  }

  /** `bytes` is negative if a table has shrunk. */
  charge(bytes: number): void {
    this.#usedBytes += bytes;
    this.#reportIfExceeded(bytes);
  }

  /** Works like `charge`, for a table of sharding keys. */
  chargeKeys(bytes: number): void {
    this.#keyBytes += bytes;
    this.#reportIfExceeded(bytes);
  }

  #reportIfExceeded(addedBytes: number): void {
    if (addedBytes > 0 && this.usedBytes > this.limitBytes) this.#onExceeded?.();
  }

  /** Returns whether a table of sharding keys that takes `tableBytes` may add a key. */
  admitsKey(tableBytes: number): boolean {
    return this.#keyBytes < this.limitBytes * MAX_LARGE_KEY_SHARE || this.#isSmall(tableBytes);
  }

  /** Works like `admitsKey`, for what a key can do without: its error, and the cached offsets of its messages. */
  admitsDetail(tableBytes: number): boolean {
    return this.#keyBytes < this.limitBytes * MAX_DETAIL_SHARE || this.#isSmall(tableBytes);
  }

  #isSmall(tableBytes: number): boolean {
    return tableBytes < (this.limitBytes * MAX_KEY_SHARE - this.#keyBytes) * MAX_SMALL_TABLE_SHARE;
  }

  chargeCancellation(slotMs: number): void {
    const minute = Math.ceil(slotMs / MINUTE_MS);
    this.#cancellations.set(minute, (this.#cancellations.get(minute) ?? 0) + 1);
    this.#cancellationBytes += CANCELLATION_BYTES;
  }

  /** Stops counting the cancelled retries that would have been due before a time. */
  releaseCancellations(beforeMs: number): void {
    for (const [minute, count] of this.#cancellations) {
      if (minute * MINUTE_MS >= beforeMs) continue;
      this.#cancellations.delete(minute);
      this.#cancellationBytes -= count * CANCELLATION_BYTES;
    }
  }
}

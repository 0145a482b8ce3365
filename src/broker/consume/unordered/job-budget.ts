// Counts the memory that all tables of jobs (popped, unfinished messages) of a broker take. JobRebuild decides which
// group's jobs are forgotten when that exceeds the limit.

const MIB = 1024 * 1024;
/** The rest of the broker needs this much of a small heap. */
const RESERVED_BYTES = 64 * MIB;
const MIN_LIMIT_BYTES = 4 * MIB;
const MAX_HEAP_SHARE = 5 / 8;

/** Returns how many bytes the tables of jobs may take in a heap of `heapBytes`. */
export function jobBytesFor(heapBytes: number): number {
  return Math.max(MIN_LIMIT_BYTES, Math.min(heapBytes - RESERVED_BYTES, heapBytes * MAX_HEAP_SHARE));
}

export class JobBudget {
  readonly #limitBytes: number;
  #usedBytes = 0;
  #onExceeded: (() => void) | undefined;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** `listener` is called at the end of each change of a table that has grown beyond the limit. */
  whenExceeded(listener: () => void): void {
    this.#onExceeded = listener;
  }

  /** `bytes` is negative if a table has shrunk. */
  charge(bytes: number): void {
    this.#usedBytes += bytes;
    if (bytes > 0 && this.#usedBytes > this.limitBytes) this.#onExceeded?.();
  }
}

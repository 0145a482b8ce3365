// Pools buffers for output, for large incoming frames and for reads. They would otherwise be most of the garbage.

const MIN_SLAB_BYTES = 4096;
const MAX_SLAB_BYTES = 1024 * 1024;

/** Keeps buffers whose sizes are powers of two, from 4 KiB to `maxSlabBytes`. Larger ones are made for each use. */
export class SlabPool {
  readonly #free: Buffer[][];
  readonly #limit: number;
  readonly #maxSlabBytes: number;
  #kept = 0;

  /** The pool keeps at most `limit` bytes for later. `maxSlabBytes` must be a power of two, and is 1 MiB by default. */
  constructor(limit: number, maxSlabBytes: number = MAX_SLAB_BYTES) {
    this.#limit = limit;
    this.#maxSlabBytes = maxSlabBytes;
    this.#free = Array.from({ length: classOf(maxSlabBytes) + 1 }, () => []);
  }

  /** Returns an uncleared buffer of at least `size` bytes. */
  take(size: number): Buffer {
    if (size > this.#maxSlabBytes) return Buffer.allocUnsafeSlow(size);
    const index = classOf(size);
    const slab = this.#free[index]!.pop();
    if (slab === undefined) return Buffer.allocUnsafeSlow(MIN_SLAB_BYTES << index);
    this.#kept -= slab.length;
    return slab;
  }

  /** Gives back a whole buffer that came from `take` and that nobody reads any more. */
  give(slab: Buffer): void {
    const { length } = slab;
    if (length < MIN_SLAB_BYTES || length > this.#maxSlabBytes || this.#kept + length > this.#limit) return;
    this.#kept += length;
    this.#free[classOf(length)]!.push(slab);
  }
}

function classOf(size: number): number {
  return size <= MIN_SLAB_BYTES ? 0 : 32 - Math.clz32(size - 1) - 12;
}

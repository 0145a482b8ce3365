// A pool of buffers for output and for large incoming frames. Without it they would be most of the broker's garbage.

const MIN_SLAB_BYTES = 4096;
const MAX_SLAB_BYTES = 1024 * 1024;

/** Buffers in powers of two from 4 KiB to 1 MiB or what `largest` says; larger ones are made for each use. */
export class SlabPool {
  readonly #free: Buffer[][];
  readonly #limit: number;
  readonly #maxSlabBytes: number;
  #kept = 0;

  /** Keeps at most `limit` bytes for later; `largest` is a power of two. */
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

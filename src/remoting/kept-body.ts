// Holds a request's body that is read after its handler has returned.

import type { SlabPool } from '../common/index.ts';

/** Holds the body that `Request.keepBody` returns, until `release` is called. */
export class KeptBody {
  readonly bytes: Uint8Array;
  #slab: Buffer | undefined;
  readonly #slabs: SlabPool | undefined;

  /** `slab` is the buffer that holds the bytes, if it is one of the pool's. */
  constructor(bytes: Uint8Array, slab?: Buffer, slabs?: SlabPool) {
    this.bytes = bytes;
    this.#slab = slab;
    this.#slabs = slabs;
  }

  /** Returns the memory for reuse. This is optional: otherwise the garbage collector frees it. */
  release(): void {
    if (this.#slab !== undefined) this.#slabs?.give(this.#slab);
    this.#slab = undefined;
  }
}

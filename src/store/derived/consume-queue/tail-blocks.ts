// A queue's tail is its newest units, which are kept in memory. This file holds the tails of all queues, in chained
// blocks of eight units. With very many queues, a growing array for each would take several times as much memory.
//
//   slab   | block 0 | block 1 | ...            a queue's tail    first ─► block ─► block ─► last
//            8 units                                                eight units each, from `tailStart` on
//
// A block's number is slab * 2048 + its place in the slab. Slabs are created when needed. One empty slab is kept, and
// any others are freed.

import { CQ_UNIT_BYTES } from './unit.ts';

/** A block holds this many units, which must be a power of two. */
export const BLOCK_UNITS = 8;
const BLOCK_BYTES = BLOCK_UNITS * CQ_UNIT_BYTES;
const SLAB_SHIFT = 11;
const SLAB_BLOCKS = 1 << SLAB_SHIFT;
const SLAB_MASK = SLAB_BLOCKS - 1;
/** Marks the end of a chain. */
export const NO_BLOCK = -1;
const NO_SLAB = -1;

interface Slab {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** The store time of each unit, if times are kept. */
  readonly times: Float64Array;
  /** Holds for each block the next one in its chain, or in the list of free blocks. */
  readonly next: Int32Array;
  /**
   * The first block of the free list. Blocks from `fresh` on were never used, so the system has not given memory for
   * them yet.
   */
  free: number;
  fresh: number;
  used: number;
}

export class TailBlocks {
  /** The number of bytes of all blocks in use. */
  usedBytes = 0;
  /** The index is the number of the slab. A slab that was freed is null. */
  readonly #slabs: Array<Slab | null> = [];
  /** New blocks come from this slab. */
  #current = NO_SLAB;
  /** The numbers of other slabs that may have free blocks. */
  readonly #open: number[] = [];
  #empty = 0;
  readonly #keepsTimes: boolean;

  constructor(keepsTimes = false) {
    this.#keepsTimes = keepsTimes;
  }

  /** Takes a free block and chains it after `last`, or begins a new chain. */
  take(last: number): number {
    let slab = this.#current === NO_SLAB ? null : this.#slabs[this.#current]!;
    if (slab === null || slab.used === SLAB_BLOCKS) slab = this.#choose();
    if (slab.used === 0) this.#empty--;
    slab.used++;
    this.usedBytes += BLOCK_BYTES;
    let place = slab.free;
    if (place === NO_BLOCK) place = slab.fresh++;
    else slab.free = slab.next[place]!;
    slab.next[place] = NO_BLOCK;
    const block = this.#current * SLAB_BLOCKS + place;
    if (last !== NO_BLOCK) this.#slabs[last >> SLAB_SHIFT]!.next[last & SLAB_MASK] = block;
    return block;
  }

  /** Frees the first block of a chain. Returns the next one. */
  giveBack(block: number): number {
    const number = block >> SLAB_SHIFT;
    const slab = this.#slabs[number]!;
    const place = block & SLAB_MASK;
    const next = slab.next[place]!;
    slab.next[place] = slab.free;
    slab.free = place;
    if (slab.used-- === SLAB_BLOCKS && number !== this.#current) this.#open.push(number);
    this.usedBytes -= BLOCK_BYTES;
    if (slab.used === 0 && ++this.#empty > 1) this.#drop(number);
    return next;
  }

  /** Returns the next block in a chain. */
  after(block: number): number {
    return this.#slabs[block >> SLAB_SHIFT]!.next[block & SLAB_MASK]!;
  }

  /** Ends a chain with this block. The caller must free the blocks that came after it. */
  endAt(block: number): void {
    this.#slabs[block >> SLAB_SHIFT]!.next[block & SLAB_MASK] = NO_BLOCK;
  }

  /** `viewOf` and `bytesOf` return the memory of a block's slab. `startOf` returns where the block begins in it. */
  viewOf(block: number): DataView {
    return this.#slabs[block >> SLAB_SHIFT]!.view;
  }
  bytesOf(block: number): Uint8Array {
    return this.#slabs[block >> SLAB_SHIFT]!.bytes;
  }
  startOf(block: number): number {
    return (block & SLAB_MASK) * BLOCK_BYTES;
  }

  timeAt(block: number, place: number): number {
    return this.#slabs[block >> SLAB_SHIFT]!.times[(block & SLAB_MASK) * BLOCK_UNITS + place]!;
  }
  setTime(block: number, place: number, time: number): void {
    this.#slabs[block >> SLAB_SHIFT]!.times[(block & SLAB_MASK) * BLOCK_UNITS + place] = time;
  }

  /** Chooses or creates the slab from which the next blocks come. */
  #choose(): Slab {
    for (let number = this.#open.pop(); number !== undefined; number = this.#open.pop()) {
      const open = this.#slabs[number]!;
      if (open === null || open.used === SLAB_BLOCKS) continue;
      this.#current = number;
      return open;
    }
    const bytes = new Uint8Array(SLAB_BLOCKS * BLOCK_BYTES);
    const slab: Slab = {
      bytes,
      view: new DataView(bytes.buffer),
      times: new Float64Array(this.#keepsTimes ? SLAB_BLOCKS * BLOCK_UNITS : 0),
      next: new Int32Array(SLAB_BLOCKS),
      free: NO_BLOCK,
      fresh: 0,
      used: 0,
    };
    const vacant = this.#slabs.indexOf(null);
    this.#current = vacant < 0 ? this.#slabs.length : vacant;
    this.#slabs[this.#current] = slab;
    this.#empty++;
    return slab;
  }

  #drop(number: number): void {
    this.#slabs[number] = null;
    this.#empty--;
    if (this.#current === number) this.#current = NO_SLAB;
  }
}

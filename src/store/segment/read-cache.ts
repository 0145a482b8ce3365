// Caches blocks of store files. A read either finds its block here, or requests it and is called back. A consumer that
// is ahead of others has to wait for each block, which lets the others catch up and share its blocks. Reading ahead
// would prevent that. So the next block is read ahead only if no other reader is close behind, or if the disk is slow.
//
//   block key = file number * 2^24 + block index
//
// Eviction uses the second-chance rule: the oldest block is dropped, unless it was used since it was last considered;
// then it becomes the newest. Bytes below a block's `valid` never change in the file. Call `forget` when a file is
// truncated.
//
// A binary search starts over after each wait, and needs a few bytes from each of many blocks. If competing searches
// evicted each other's blocks, none would ever end. So a full cache also keeps the bytes of each short read that had to
// wait (a probe), apart from their block. A search then waits at most once for each of its probes.

import { assert, type GantryError, setBytes, viewOf } from '../../common/index.ts';
import type { DoneBytes } from '../../io/index.ts';
import { type Piece, PieceCache } from './piece-cache.ts';
import type { ReadLane } from './read-lane.ts';
import { type SegmentFile, shortRead } from './segment-directory.ts';

export interface Block {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** The buffer underlying `bytes`, from offset 0. `new Uint8Array(buffer, ...)` costs half as much as `subarray`. */
  readonly buffer: ArrayBufferLike;
  /** This many bytes are usable: those that were committed when the block was read, or none once it is dropped. */
  valid: number;
  loading: boolean;
  isUsed: boolean;
  /**
   * A visit is a read of this block that follows a read of another block. The cache numbers all visits, and these
   * fields hold how many this block had, and the numbers of the first and the last one.
   */
  visits: number;
  firstVisit: number;
  lastVisit: number;
  waiters: Waiter[];
}

/** This read needs the bytes of a block from `from` to below `needed`. */
interface Waiter {
  /** @internal */
  from: number;
  needed: number;
  ready: Ready;
}

/** Called when a read can be retried, or with an error if the bytes can't be read. */
export type Ready = (error?: GantryError) => void;

const KEY_BLOCKS = 2 ** 24;
/** A reader that is NEAR_BLOCKS to FAR_BLOCKS behind another one can still catch up and share its blocks. */
const NEAR_BLOCKS = 4;
const FAR_BLOCKS = 64;
/** A queue unit and the header of a record are shorter than this. */
const MAX_PROBE_BYTES = 128;
/** This is enough for about a thousand concurrent searches. The oldest probes are dropped first. */
const MAX_PROBES = 16_384;

function probeKey(blockKey: number, from: number, to: number): string {
  return `${blockKey} ${from} ${to}`;
}

export class ReadCache {
  /** A block has this many bytes. */
  readonly blockBytes: number;
  readonly #maxBlocks: number;
  readonly #lane: ReadLane;
  readonly #blocks = new Map<number, Block>();
  readonly #pieces: PieceCache;
  /** A forgotten file gets a new number, so its probes are never found again. */
  readonly #probes = new Map<string, Uint8Array>();
  readonly #numbers = new Map<SegmentFile, number>();
  #nextNumber = 1;
  /** The block that was used last is remembered, so that neighbouring reads cost no look-up. */
  #lastKey = -1;
  #lastBlock: Block | undefined;
  /** The last block's file, and its start in that file. */
  #lastFile: SegmentFile | undefined;
  #lastStart = 0;
  readonly #free: Uint8Array[] = [];
  readonly #readsAhead: () => boolean;
  #visits = 0;
  #loading = 0;
  /** @deprecated Nothing uses this. */
  warmed = 0;
  /** @internal Returns the offset from which the page cache probably has the bytes. */
  recentFrom: () => number = () => Number.POSITIVE_INFINITY;
  /**
   * Sees each block that comes from the disk. If it returns a promise, the block's readers wait for that. It may repair
   * the file and call `forget` meanwhile, so that they read the block again.
   */
  onLoaded: ((file: SegmentFile, position: number, bytes: Uint8Array) => Promise<unknown> | undefined) | undefined;

  /** `readsAhead` says whether the next block may be fetched early. */
  constructor(lane: ReadLane, blockBytes: number, budgetBytes: number, readsAhead: () => boolean = () => true) {
    this.#readsAhead = readsAhead;
    this.#lane = lane;
    this.blockBytes = blockBytes;
    this.#maxBlocks = Math.max(4, Math.floor(budgetBytes / blockBytes));
    this.#pieces = new PieceCache((...read) => this.#read(...read), blockBytes, 2 * this.#maxBlocks);
  }

  get size(): { bytes: number; limitBytes: number } {
    return { bytes: this.#blocks.size * this.blockBytes, limitBytes: this.#maxBlocks * this.blockBytes };
  }

  /**
   * Copies file bytes to `target[at...]`, and returns how many. Bytes below `limit` are final. If a block is missing,
   * it returns fewer than `length`, and calls `ready` once the block is cached or its read has failed. `isDense` says
   * that the reader's records are close together. If they aren't, no block is read ahead.
   */
  copy(
    file: SegmentFile,
    position: number,
    length: number,
    limit: number,
    target: Uint8Array,
    at: number,
    ready: Ready,
    isDense = true,
  ): number {
    assert(position + length <= limit, 'a read goes beyond what is committed');
    const last = this.#lastBlock;
    if (last !== undefined && file === this.#lastFile) {
      const from = position - this.#lastStart;
      if (from >= 0 && from + length <= last.valid) {
        setBytes(target, new Uint8Array(last.buffer, from, length), at);
        return length;
      }
    }
    let copied = 0;
    while (copied < length) {
      const from = position + copied;
      const index = Math.floor(from / this.blockBytes);
      const inBlock = from - index * this.blockBytes;
      const take = Math.min(length - copied, this.blockBytes - inBlock);
      const bytes = this.#bytesOf(file, index, inBlock, inBlock + take, limit, ready, isDense);
      if (bytes === undefined) break;
      setBytes(target, bytes, at + copied);
      copied += take;
    }
    return copied;
  }

  /** @internal Whether the block with this position is missing, and would replace another one. */
  wouldEvict(file: SegmentFile, position: number): boolean {
    if (this.#blocks.size < this.#maxBlocks) return false;
    return !this.#blocks.has(this.#keyOf(file, Math.floor(position / this.blockBytes)));
  }

  /**
   * Works like `PieceCache.get`. The bytes must be committed. It also returns undefined if their block is cached or
   * being read.
   */
  piece(file: SegmentFile, position: number, length: number, isEarly: boolean): Piece | undefined {
    const key = this.#keyOf(file, Math.floor(position / this.blockBytes));
    return this.#blocks.has(key) ? undefined : this.#pieces.get(key, file, position, length, isEarly);
  }

  /**
   * These return the block in which the last `copy` ended, and its start in the file. Callers can copy more from it.
   */
  get lastBlock(): Block | undefined {
    return this.#lastBlock;
  }
  get lastStart(): number {
    return this.#lastStart;
  }

  /** Drops all blocks and pieces of a file; call it before a file is truncated or removed. */
  forget(file: SegmentFile): void {
    const number = this.#numbers.get(file);
    if (number === undefined) return;
    for (const [key, block] of this.#blocks) {
      if (Math.floor(key / KEY_BLOCKS) !== number) continue;
      this.#blocks.delete(key);
      block.valid = 0;
    }
    this.#pieces.drop(number * KEY_BLOCKS, (number + 1) * KEY_BLOCKS);
    this.#numbers.delete(file);
    this.#forgetLast();
  }

  #forgetLast(): void {
    this.#lastKey = -1;
    this.#lastBlock = undefined;
  }

  #keyOf(file: SegmentFile, index: number): number {
    let number = this.#numbers.get(file);
    if (number === undefined) {
      number = this.#nextNumber++;
      this.#numbers.set(file, number);
    }
    return number * KEY_BLOCKS + index;
  }

  #bytesOf(
    file: SegmentFile,
    index: number,
    from: number,
    needed: number,
    limit: number,
    ready: Ready,
    isDense: boolean,
  ): Uint8Array | undefined {
    const key = this.#keyOf(file, index);
    const block = key === this.#lastKey ? this.#lastBlock : this.#blocks.get(key);
    if (block !== undefined && !block.loading) {
      if (block.valid >= needed) {
        if (key !== this.#lastKey) {
          block.isUsed = true;
          this.#lastKey = key;
          this.#lastBlock = block;
          this.#lastFile = file;
          this.#lastStart = index * this.blockBytes;
          block.lastVisit = ++this.#visits;
          if (++block.visits === 1) block.firstVisit = this.#visits;
          if (isDense && (this.#lane.isSlow || (block.visits === 1 && this.#leads(key))))
            this.#fetch(file, key + 1, index + 1, limit);
        }
        return new Uint8Array(block.buffer, from, needed - from);
      }
      // The block was cached when fewer bytes were committed, so read it again.
      this.#drop(key, block);
    }
    const probe = this.#probes.get(probeKey(key, from, needed));
    if (probe !== undefined) {
      this.#forgetLast();
      return probe;
    }
    const loading = block?.loading ? block : this.#load(file, key, index, limit);
    loading.waiters.push({ from, needed, ready });
    return undefined;
  }

  /**
   * Tells whether the reader that has just reached this block comes from the previous one, and no other reader is close
   * enough behind to catch up with it.
   */
  #leads(key: number): boolean {
    const since = this.#blocks.get(key - 1)?.firstVisit ?? 0;
    if (since === 0) return false;
    for (let back = NEAR_BLOCKS; back < FAR_BLOCKS; back++)
      if ((this.#blocks.get(key - back)?.lastVisit ?? 0) > since) return false;
    return true;
  }

  #fetch(file: SegmentFile, key: number, index: number, limit: number): void {
    if (!this.#lane.isIdle || !this.#readsAhead()) return;
    if (index * this.blockBytes + this.blockBytes <= limit && !this.#blocks.has(key))
      this.#load(file, key, index, limit, this.#lastBlock);
  }

  #load(file: SegmentFile, key: number, index: number, limit: number, inUse?: Block): Block {
    // Blocks that are being read can exceed the limit. The cache shrinks again once such a burst is over.
    if (this.#blocks.size > this.#maxBlocks && this.#loading === 0) this.#evict(inUse);
    if (this.#blocks.size >= this.#maxBlocks) this.#evict(inUse);
    this.#loading++;
    this.#pieces.drop(key, key + 1);
    const start = index * this.blockBytes;
    const valid = Math.min(this.blockBytes, limit - start);
    const bytes = this.#free.pop() ?? new Uint8Array(this.blockBytes);
    const block: Block = {
      bytes,
      view: viewOf(bytes),
      buffer: bytes.buffer,
      valid,
      loading: true,
      isUsed: true,
      visits: 0,
      firstVisit: 0,
      lastVisit: 0,
      waiters: [],
    };
    this.#blocks.set(key, block);
    const loaded = (error: GantryError | undefined, got: number): void => {
      block.loading = false;
      this.#loading--;
      // Bytes read before an error stay valid. Only waiters that need more get the error.
      block.valid = got;
      const failure = error ?? (got < valid ? shortRead(file, start, valid, got) : undefined);
      if (got === 0 && this.#blocks.get(key) === block) this.#blocks.delete(key);
      if (this.#blocks.size >= this.#maxBlocks) this.#keepProbes(key, block);
      const waiters = block.waiters;
      block.waiters = [];
      for (const { needed, ready } of waiters) ready(needed <= got ? undefined : failure);
    };
    const check = (error: GantryError | undefined, got: number): void => {
      const repair = this.onLoaded?.(file, start, bytes.subarray(0, got));
      if (repair === undefined) loaded(error, got);
      else this.#lane.after(repair, () => loaded(error, got));
    };
    this.#read(file, bytes, valid, start, check);
    return block;
  }

  #keepProbes(key: number, { bytes, valid, waiters }: Block): void {
    for (const { from, needed } of waiters) {
      if (needed > valid || needed - from > MAX_PROBE_BYTES) continue;
      if (this.#probes.size >= MAX_PROBES) this.#probes.delete(this.#probes.keys().next().value!);
      this.#probes.set(probeKey(key, from, needed), bytes.slice(from, needed));
    }
  }

  #read(file: SegmentFile, target: Uint8Array, length: number, position: number, done: DoneBytes, cost?: number): void {
    if (file.base + position >= this.recentFrom()) this.#lane.readRecent(file, target, length, position, done, cost);
    else this.#lane.read(file, target, length, position, done, cost);
  }

  /** `inUse` is spared: its reader has not copied from it yet, and the next read would overwrite its buffer. */
  #evict(inUse: Block | undefined): void {
    for (const [key, block] of this.#blocks) {
      if (block.loading || block === inUse) continue;
      if (!block.isUsed) return this.#drop(key, block);
      block.isUsed = false;
      this.#blocks.delete(key);
      this.#blocks.set(key, block);
    }
  }

  #drop(key: number, block: Block): void {
    this.#blocks.delete(key);
    block.valid = 0;
    if (key === this.#lastKey) this.#forgetLast();
    if (this.#free.length < 4) this.#free.push(block.bytes);
  }
}

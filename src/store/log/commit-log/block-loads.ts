// Brings whole blocks of the log into the page cache, and has their checksums verified, for readers whose records are
// close together. So a cold disk gets few large reads, which the readers of neighbouring queues share. No bytes are
// kept: afterwards each reader reads its own ranges, and still gets them if the system has evicted the block meanwhile.

import type { Clock, GantryError } from '../../../common/index.ts';
import {
  BLOCK_BYTES,
  RangeRead,
  type RangeReader,
  type ReadScheduler,
  type Ready,
  type Steps,
} from '../segment/index.ts';
import type { LogReads, ReadLog } from './log-reads.ts';

const LOAD_BYTES = 4 * BLOCK_BYTES;
/** After this time, or this many blocks, all blocks count as unverified again. */
const TRUSTED_MS = 10_000;
const MAX_VERIFIED = 16_384;
/** After this many reads of single records in the stretch of one load, the disk is better off with that load. */
const MAX_SINGLE_READS = 6;
/**
 * Readers that crowd one stretch go on together. If each stretch had to prove that again, its first records would
 * always be read singly. So the result holds for a region of this length.
 */
const REGION_BYTES = 128 * LOAD_BYTES;

export interface BlockLoadsDependencies {
  readonly clock: Clock;
  readonly lane: ReadScheduler;
  readonly reader: RangeReader;
  readonly log: ReadLog;
  readonly reads: Pick<LogReads, 'fileAt' | 'guard'>;
  readonly readsAhead: () => boolean;
}

/** Blocks are those of the checksums, and are named by the physical offset of their first byte. */
export class BlockLoads {
  readonly #deps: BlockLoadsDependencies;
  readonly #verified = new Set<number>();
  /** The readers that wait for each block. The blocks of one load share the list. */
  readonly #loading = new Map<number, Ready[]>();
  /** The offsets of scattered records that have missed the page cache, by their offset divided by LOAD_BYTES. */
  readonly #singleReads = new Map<number, number[]>();
  /** The regions in which a read was crowded, by their offset divided by REGION_BYTES. */
  readonly #crowdedRegions = new Set<number>();
  #trustedUntil = 0;
  #truncations = 0;

  constructor(deps: BlockLoadsDependencies) {
    this.#deps = deps;
  }

  /** Returns the blocks that hold the rest of a read, apart from those in the tail. */
  blocksOf({ ranges, next, end }: RangeRead): number[] {
    const { positions, sizes } = ranges;
    const blocks: number[] = [];
    let block = 0;
    let blockEnd = 0;
    for (let i = next; i < end; i++) {
      const position = positions[i]!;
      const stop = position + sizes[i]!;
      if ((position >= block && stop <= blockEnd) || this.#deps.log.chunkAt(position) !== undefined) continue;
      for (let at = position >= block ? Math.max(position, blockEnd) : position; at < stop; at = blockEnd) {
        const file = this.#deps.reads.fileAt(at);
        block = at - ((at - file.base) % BLOCK_BYTES);
        blockEnd = Math.min(block + BLOCK_BYTES, file.end);
        blocks.push(block);
      }
    }
    return blocks;
  }

  /**
   * Returns whether a reader may go to the page cache for these blocks now. Only those from `cachedFrom` on are looked for
   * there, since a miss makes the system fetch the block outside the disk's budget.
   */
  areReady(blocks: readonly number[], cachedFrom: number, verifiesHot: boolean): boolean {
    this.#expire();
    for (const block of blocks) {
      if (this.#verified.has(block)) continue;
      if (block < cachedFrom || this.#loading.has(block)) return false;
      if (verifiesHot && !this.#verifyCached(block)) return false;
    }
    return true;
  }

  /** Returns whether scattered records near this position have lately been dense together with other readers'. */
  isCrowded(position: number): boolean {
    if (this.#crowdedRegions.size === 0) return false;
    this.#expire();
    return this.#crowdedRegions.has(Math.floor(position / REGION_BYTES));
  }

  /** Notes that scattered records need the disk. If most of them are among many that do, their region is crowded. */
  noteMisses({ ranges, next, end }: RangeRead): void {
    this.#expire();
    let crowded = 0;
    for (let i = next; i < end; i++) {
      const position = ranges.positions[i]!;
      const stretch = Math.floor(position / LOAD_BYTES);
      const missed = this.#singleReads.get(stretch);
      // A record counts once, since only its first reader needs the disk.
      if (missed?.includes(position)) continue;
      if (missed === undefined) this.#singleReads.set(stretch, [position]);
      else if (missed.length < MAX_SINGLE_READS) missed.push(position);
      else crowded++;
    }
    if (2 * crowded > end - next) this.#crowdedRegions.add(Math.floor(ranges.positions[next]! / REGION_BYTES));
  }

  /** Notes that the page cache has lost a block. */
  forget(block: number): void {
    this.#verified.delete(block);
  }

  /** Begins the load of one block without waiting for it, so that the disk can work on several in parallel. */
  request(block: number): void {
    if (!this.#isKnown(block)) this.#begin(block, BLOCK_BYTES);
  }

  /**
   * Waits until a block is loaded. `isOneOfMany` says that the reader wants the next ones too. @throws GantryError IO
   */
  *load(block: number, isOneOfMany: boolean): Steps {
    this.#expire();
    if (this.#verified.has(block)) return;
    const { log, reads, readsAhead } = this.#deps;
    if (readsAhead() && (isOneOfMany || this.#verified.has(block - BLOCK_BYTES))) {
      // Loads are aligned, so that readers who arrive at different blocks leave no fragments.
      const start = block - ((block - reads.fileAt(block).base) % LOAD_BYTES);
      const end = Math.min(start + LOAD_BYTES, reads.fileAt(block).end);
      let first = block;
      while (first > start && !this.#isKnown(first - BLOCK_BYTES)) first -= BLOCK_BYTES;
      if (!this.#loading.has(block)) this.#begin(first, end - first);
      // One more load keeps the disk busy while this one is consumed.
      const isInOrder = this.#verified.has(start - BLOCK_BYTES);
      if (isInOrder && end < log.committed && !this.#isKnown(end)) this.#begin(end, LOAD_BYTES);
    } else {
      this.request(block);
    }
    yield (ready) => void this.#loading.get(block)!.push(ready);
  }

  #isKnown(block: number): boolean {
    return this.#verified.has(block) || this.#loading.has(block);
  }

  #expire(): void {
    const { clock, log } = this.#deps;
    const now = clock.monotonic();
    if (
      now < this.#trustedUntil &&
      this.#verified.size + this.#singleReads.size < MAX_VERIFIED &&
      log.truncations === this.#truncations
    ) {
      return;
    }
    this.#verified.clear();
    this.#singleReads.clear();
    this.#crowdedRegions.clear();
    this.#trustedUntil = now + TRUSTED_MS;
    this.#truncations = log.truncations;
  }

  #verifyCached(block: number): boolean {
    const { log, reader, reads } = this.#deps;
    const { guard } = reads;
    if (guard === undefined) return true;
    const file = reads.fileAt(block);
    const size = Math.min(block + BLOCK_BYTES, file.end, log.committed) - block;
    const read = new RangeRead({ count: 1, positions: [block], sizes: [size] }, (_index, bytes, _view, at) => {
      if (guard.loaded?.(block, bytes.subarray(at, at + size)) === undefined) this.#verified.add(block);
    });
    return reader.readCached({ fileAt: () => file, cachedFrom: block }, read) && this.#verified.has(block);
  }

  /** Begins a load of at most `maxBytes`. */
  #begin(start: number, maxBytes: number): void {
    const { lane, log, reader, reads } = this.#deps;
    const { truncations } = log;
    const file = reads.fileAt(start);
    const limit = Math.min(start + maxBytes, file.end, log.committed);
    const waiters: Ready[] = [];
    let end = start;
    for (; end < limit && !this.#isKnown(end); end += BLOCK_BYTES) this.#loading.set(end, waiters);
    end = Math.min(end, limit);
    const finish = (error: GantryError | undefined): void => {
      for (let block = start; block < end; block += BLOCK_BYTES) {
        this.#loading.delete(block);
        if (error === undefined && log.truncations === truncations) this.#verified.add(block);
      }
      for (const ready of waiters) ready(error);
    };
    const range = [start - file.base, end - start];
    lane.gather(file, range, undefined, (error, bytes, length) => {
      if (error === undefined) reader.noteRead(file, range);
      // After a truncation or an expiry, the checksums no longer describe these bytes.
      const isCurrent = log.truncations === truncations && log.files.includes(file);
      const repair = isCurrent ? reads.guard?.loaded?.(start, bytes.subarray(0, length)) : undefined;
      if (repair === undefined) finish(error);
      else lane.after(repair, () => finish(error));
    });
  }
}

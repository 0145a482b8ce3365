// Reads committed bytes of the log: from its chunks in memory, or from its files.

import { assert, type Clock, GantryError, type Logger, RateLimitedWarning } from '../../../common/index.ts';
import type { Done } from '../../../io/index.ts';
import {
  BLOCK_BYTES,
  type Chunk,
  type RangeRead,
  RangeReader,
  type ReadScheduler,
  type Ready,
  type SegmentFile,
  type Steps,
  segmentAt,
} from '../segment/index.ts';
import { BlockLoads } from './block-loads.ts';
import { planRead, type ReadFacts, type ReadPlan } from './read-plan.ts';

/** A filter waits for the candidates of this many blocks at a time. */
const CANDIDATE_BLOCKS = 8;

export interface ReadLog {
  readonly committed: number;
  readonly truncations: number;
  readonly ownFrom: number;
  readonly files: SegmentFile[];
  chunkAt(offset: number): Chunk | undefined;
}

export interface LogReadsDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly reads: ReadScheduler;
  /** Returns how many of the newest bytes the page cache is expected to hold. By default it holds all. */
  readonly inMemoryBytes?: () => number;
  readonly readsAhead?: () => boolean;
}

/** Lets self-repair check and repair what is read from the disk (../../recovery/repair/read-guard.ts). */
export interface ReadGuard {
  /** Verifies whole blocks. If one is corrupt, it returns a promise of the end of its repair. */
  loaded?(start: number, bytes: Uint8Array): Promise<unknown> | undefined;
  /** Tries to repair a record that has failed its check. Resolves with whether it is worth reading again. */
  repairRecord(offset: number, size: number): Promise<boolean>;
  /**
   * Fills `target` with checked bytes of one file, after a repair if they need one. If the error is STORE_DAMAGED,
   * `target` holds the damaged bytes.
   */
  read(offset: number, target: Uint8Array, isPaced: boolean, done: Done): void;
  /** Returns whether the reader of a damaged record should wait for a repair. `ready` then tells it to read again. */
  holds(offset: number, size: number, ready: Ready): boolean;
  /**
   * Returns up to `length` checked bytes for the repair of another copy, or none if the log lacks them.
   * @throws GantryError STORE_DAMAGED, REMOVED, IO.
   */
  serve(offset: number, length: number): Promise<Uint8Array>;
}

export class LogReads {
  /** The self-repair sets this when it is constructed. It stays undefined if self-repair is off. */
  guard: ReadGuard | undefined;
  readonly #log: ReadLog;
  readonly #paced: ReadScheduler;
  readonly #reader: RangeReader;
  readonly #blocks: BlockLoads;
  readonly #inMemoryBytes: () => number;
  readonly #warnings: RateLimitedWarning;

  constructor(deps: LogReadsDependencies, log: ReadLog) {
    const { clock, logger, reads, inMemoryBytes = () => Number.POSITIVE_INFINITY, readsAhead = () => true } = deps;
    this.#log = log;
    this.#paced = reads;
    this.#inMemoryBytes = inMemoryBytes;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#reader = new RangeReader(reads, clock);
    this.#blocks = new BlockLoads({ clock, lane: reads, reader: this.#reader, log, reads: this, readsAhead });
  }

  /** This process has written the bytes from here on recently, so they are looked for in the page cache first. */
  get cachedFrom(): number {
    const log = this.#log;
    return Math.max(log.ownFrom, log.committed - this.#inMemoryBytes());
  }

  /** Whether a thread is reading from the log, a queue or the index, which share the lanes. */
  get isBusy(): boolean {
    return this.#paced.inFlight + this.#paced.unpaced.inFlight > 0;
  }

  fileAt(offset: number): SegmentFile {
    const file = segmentAt(this.#log.files, offset);
    if (file === undefined) throw removed(offset);
    return file;
  }

  chunkAt(offset: number): Chunk | undefined {
    return this.#log.chunkAt(offset);
  }

  /** Works like `RangeReader.read`, for a consumer's records, and follows read-plan.ts. */
  *records(read: RangeRead): Steps {
    if (this.#reader.isTurnSpent) yield* this.#reader.nextTurn();
    const facts = this.#factsOf(read, false);
    if (!this.#readCached(read, planRead(facts))) yield* this.#readFromDisk(read, facts);
  }

  /**
   * Works like `records`, for the candidates of a filter. Only the checksums of blocks cover the properties
   * by which it drops a message for good. The disk is asked for a few candidates at a time, and the read ends early
   * once the limit is reached. `read.next` then says how far it has come, which is at least one range.
   */
  *candidates(read: RangeRead, limit: { readonly isReached: boolean }): Steps {
    const { end } = read;
    do {
      if (this.#reader.isTurnSpent) yield* this.#reader.nextTurn();
      const facts = this.#factsOf(read, this.guard !== undefined);
      if (this.#readCached(read, planRead(facts))) return;
      read.end = endOfBlocks(read, CANDIDATE_BLOCKS);
      yield* this.#readFromDisk(read, facts);
      read.end = end;
    } while (read.next < end && !limit.isReached);
  }

  #factsOf(read: RangeRead, needsChecksums: boolean): ReadFacts {
    const { meanBytes, meanGapBytes } = spacingOf(read);
    const position = read.ranges.positions[read.next]!;
    const isHot = position >= this.cachedFrom;
    return { meanBytes, meanGapBytes, isHot, needsChecksums, isCrowded: this.#blocks.isCrowded(position) };
  }

  /** Does the part of `read` that needs no wait. Returns whether that was all. */
  #readCached(read: RangeRead, { verifies }: ReadPlan): boolean {
    const loads = this.#blocks;
    if (verifies !== 'none' && !loads.areReady(loads.blocksOf(read), this.cachedFrom, verifies === 'all')) return false;
    if (this.#reader.readCached(this, read)) return true;
    if (this.#reader.seesPageCache) for (const block of loads.blocksOf(read)) loads.forget(block);
    return false;
  }

  *#readFromDisk(read: RangeRead, facts: ReadFacts): Steps {
    // Misses are counted only where they can change the plan.
    if (planRead(facts).loads !== 'stretches') this.#blocks.noteMisses(read);
    const isCrowded = this.#blocks.isCrowded(read.ranges.positions[read.next]!);
    const { loads } = planRead({ ...facts, isCrowded });
    const isLoaded = loads !== 'records' && (yield* this.#load(this.#blocks.blocksOf(read), loads));
    // Loaded blocks have been charged to the disk's budget already.
    yield* this.#reader.read(this, read, isLoaded ? this.#paced.unpaced : this.#paced);
  }

  /** Returns false if a block can't be read. The records may still be readable, since the fault can lie beside them. */
  *#load(blocks: readonly number[], loads: 'blocks' | 'stretches'): Steps<boolean> {
    const readsAhead = loads === 'stretches' && blocks.length > 2;
    try {
      if (loads === 'blocks') for (const block of blocks) this.#blocks.request(block);
      for (const block of blocks) yield* this.#blocks.load(block, readsAhead);
      return true;
    } catch (error) {
      if (!(error instanceof GantryError) || error.code === 'REMOVED') throw error;
      this.#warnings.warn(
        'load',
        `a block of the log cannot be verified (${error.message}); its records are read singly`,
      );
      return false;
    }
  }

  /** Reads one range for a look-up. It must be within a chunk, or else committed and within one file. */
  *range(offset: number, length: number, target: Uint8Array): Steps {
    const chunk = this.#log.chunkAt(offset);
    if (chunk !== undefined && offset + length <= chunk.start + chunk.used) {
      const from = offset - chunk.start;
      return target.set(chunk.bytes.subarray(from, from + length));
    }
    const file = this.fileAt(offset);
    yield* this.#reader.readOne(file, offset - file.base, length, target, offset >= this.cachedFrom);
  }

  /** Works like `range`, if the page cache has the bytes. Returns whether it has. */
  rangeAtOnce(offset: number, length: number, target: Uint8Array): boolean {
    if (this.#reader.isTurnSpent || this.#log.chunkAt(offset) !== undefined) return false;
    const file = this.fileAt(offset);
    return this.#reader.readOneCached(file.openHandle, offset - file.base, length, target, offset >= this.cachedFrom);
  }

  /**
   * Reads from the file without the rate limit of old messages, for readers such as dispatch, which must keep up with
   * the senders.
   */
  readUnpaced(offset: number, length: number, target: Uint8Array, done: Done): void {
    this.readStored(offset, target.subarray(0, length), false, done);
  }

  /** Fills `target` from the file in a thread, even if the bytes are in memory too. */
  readStored(offset: number, target: Uint8Array, isPaced: boolean, done: Done): void {
    const file = segmentAt(this.#log.files, offset);
    assert(file !== undefined && offset + target.length <= file.end, 'a read of the log runs over a file');
    const lane = isPaced ? this.#paced : this.#paced.unpaced;
    lane.gather(file, [offset - file.base, target.length], target, (error) => done(error));
  }
}

/** Returns the error for a record that retention or a truncation has removed since it was selected. */
export function removed(position: number): GantryError {
  return new GantryError('REMOVED', `the message at ${position} was removed while it was read; pull again`);
}

/** Returns the index after the next ranges of a read that begin in `count` blocks. */
function endOfBlocks({ ranges: { positions }, next, end }: RangeRead, count: number): number {
  let blocks = 1;
  for (let i = next + 1; i < end; i++) {
    if (Math.floor(positions[i]! / BLOCK_BYTES) !== Math.floor(positions[i - 1]! / BLOCK_BYTES)) blocks++;
    if (blocks > count) return i;
  }
  return end;
}

function spacingOf({ ranges: { positions, sizes }, next, end }: RangeRead): {
  meanBytes: number;
  meanGapBytes: number;
} {
  let bytes = 0;
  let gaps = 0;
  for (let i = next; i < end; i++) {
    bytes += sizes[i]!;
    if (i > next) gaps += Math.abs(positions[i]! - positions[i - 1]! - sizes[i - 1]!);
  }
  return { meanBytes: bytes / (end - next), meanGapBytes: gaps / Math.max(1, end - next - 1) };
}

// Finds the records of a stretch of the log that somebody still needs. A holder only counts what it needs in a range of
// a queue, and the ranges are halved until each is needed whole or not at all. Only the timer names single records.

import { type Clock, GantryError, TimeSlice } from '../../common/index.ts';
import { type Cursor, EVERY_TAG, GetResult, type TieredReads } from '../read/index.ts';
import { Places } from './places.ts';
import type { QueueMove, Removal, RetentionFloor } from './removal.ts';

/** After this many questions about one queue, the ranges that are needed in part are kept whole. */
const MAX_QUESTIONS = 256;
/** A kept record takes about this much more than in the log, for its checksum, its unit and its keys. */
const OVERHEAD_BYTES = 64;
/** The size of a long range is estimated from this many evenly spread samples, each of SAMPLE_MESSAGES. */
const SAMPLES = 8;
const SAMPLE_MESSAGES = 32;
const BATCH_RECORDS = 256;
const BATCH_BYTES = 512 * 1024;

/** Returns how many messages of a range are needed. It may be too high, but is 0 only if none is. */
export type Counter = (range: QueueMove) => number;

export interface NeedsDependencies {
  readonly clock: Clock;
  readonly log: { readonly minimum: number };
  readonly older: TieredReads;
  readonly cursor: (result: GetResult) => Cursor;
  readonly isStopped: () => boolean;
}

export class Needs {
  readonly removal: Removal;
  /** The ranges of queues that are needed, and those that are not. */
  readonly ranges: QueueMove[] = [];
  readonly spared: QueueMove[] = [];
  /** The size of the single records that are needed. */
  bytesOfPlaces = 0;
  readonly #deps: NeedsDependencies;
  readonly #places = new Places();
  readonly #slice: TimeSlice;
  readonly #result = new GetResult();
  #placeCount = 0;
  #size: { records: number; bytes: number } | undefined;

  private constructor(deps: NeedsDependencies, removal: Removal) {
    this.removal = removal;
    this.#deps = deps;
    this.#slice = new TimeSlice(deps.clock);
  }

  /** @throws GantryError IO, STORE_CLOSED, like all methods of this class. */
  static async of(
    deps: NeedsDependencies,
    removal: Removal,
    count: Counter,
    floors: Iterable<RetentionFloor>,
  ): Promise<Needs> {
    const needs = new Needs(deps, removal);
    for (const move of removal.moves) await needs.#step(needs.#halve(move, count));
    // The places come last, because the timer turns a message that it has not read into a place, and never back.
    for (const floor of floors) {
      await floor.visitPlaces?.(removal, (position, size) => {
        needs.#places.add(position, size);
        needs.#placeCount++;
        needs.bytesOfPlaces += size;
      });
    }
    return needs;
  }

  get isEmpty(): boolean {
    return this.ranges.length + this.#placeCount === 0;
  }

  /** Returns about how much disk the records would take in kept files. It reads only a few units of each queue. */
  async estimate(): Promise<number> {
    let bytes = this.bytesOfPlaces + this.#placeCount * OVERHEAD_BYTES;
    for (const range of this.ranges) {
      const step = Math.max(SAMPLE_MESSAGES, Math.ceil((range.to - range.from) / SAMPLES));
      for (let from = range.from; from < range.to; from += step) {
        const length = Math.min(step, range.to - from);
        const { count, nextBeginOffset, totalBytes } = await this.#select(
          range,
          from,
          Math.min(length, SAMPLE_MESSAGES),
        );
        bytes += ((totalBytes + count * OVERHEAD_BYTES) * length) / Math.min(length, nextBeginOffset - from);
      }
    }
    return bytes;
  }

  /** Finds the place of each record. Returns their size, and about how much disk they will take. */
  async locate(): Promise<{ bytes: number; diskBytes: number }> {
    if (this.#size === undefined) {
      for (const range of this.ranges) await this.#locate(range);
      this.#size = { records: 0, bytes: 0 };
      for (const { sizes } of this.#places.batches(BATCH_RECORDS, Number.POSITIVE_INFINITY)) {
        this.#size.records += sizes.length;
        for (const size of sizes) this.#size.bytes += size;
        await this.#step(sizes.length);
      }
    }
    const { bytes, records } = this.#size;
    return { bytes, diskBytes: bytes + records * OVERHEAD_BYTES };
  }

  /** Yields the records in the order of the log, from wherever they are now. Those that are lost are left out. */
  async *records(): AsyncGenerator<Uint8Array[]> {
    const { log, older } = this.#deps;
    await this.locate();
    for (const { positions, sizes } of this.#places.batches(BATCH_RECORDS, BATCH_BYTES)) {
      if (positions[0]! >= log.minimum) yield await this.#copyFromLog(positions, sizes);
      else {
        const records: Array<Uint8Array | undefined> = [];
        for (const position of positions) records.push(await older.recordAt(position));
        yield records.filter((record) => record !== undefined);
      }
      await this.#step(positions.length);
    }
  }

  /** Returns the number of questions. */
  #halve({ from, queueId, to, topic }: QueueMove, count: Counter): number {
    const open: QueueMove[] = [{ topic, queueId, from, to }];
    for (const range of open) {
      const needed = count(range);
      const middle = Math.floor((range.from + range.to) / 2);
      if (needed <= 0) this.spared.push(range);
      else if (needed >= range.to - range.from || open.length >= MAX_QUESTIONS) this.ranges.push(range);
      else open.push({ ...range, to: middle }, { ...range, from: middle });
    }
    return open.length;
  }

  async #locate(range: QueueMove): Promise<void> {
    const { end, start } = this.removal;
    for (let from = range.from; from < range.to; from = this.#result.nextBeginOffset) {
      const { count, positions, queueOffsets, sizes } = await this.#select(range, from, range.to - from);
      for (let i = 0; i < count; i++) {
        const isWanted = queueOffsets[i]! < range.to && positions[i]! >= start && positions[i]! < end;
        if (isWanted) this.#places.add(positions[i]!, sizes[i]!);
      }
    }
  }

  async #select({ queueId, topic }: QueueMove, offset: number, count: number): Promise<GetResult> {
    const result = this.#result;
    const maxMessages = Math.min(count, BATCH_RECORDS);
    await this.#deps
      .cursor(result)
      .select({ topic, queueId, offset, maxMessages, maxBytes: 2 ** 30, filter: EVERY_TAG });
    if (result.nextBeginOffset <= offset) {
      throw new GantryError('IO', `${topic} queue ${queueId} cannot be read at offset ${offset}`);
    }
    await this.#step(result.count + 1);
    return result;
  }

  async #copyFromLog(positions: readonly number[], sizes: readonly number[]): Promise<Uint8Array[]> {
    const result = new GetResult();
    result.positions.set(positions);
    result.sizes.set(sizes);
    result.count = positions.length;
    result.totalBytes = sizes.reduce((sum, size) => sum + size);
    const bytes = Buffer.allocUnsafe(result.totalBytes);
    await this.#deps.cursor(result).copy(bytes, 0);
    const records: Uint8Array[] = [];
    for (let i = 0, at = 0; i < result.count; at += result.sizes[i++]!) {
      records.push(bytes.subarray(at, at + result.sizes[i]!));
    }
    return records;
  }

  async #step(count: number): Promise<void> {
    if (this.#slice.step(count)) await this.#slice.next();
    if (this.#deps.isStopped()) throw new GantryError('STORE_CLOSED', 'the store is being closed');
  }
}

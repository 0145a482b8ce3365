// Reads a list of ranges from store files: of the log, the queues or the index. It caches nothing itself.
//
//   ranges    ▪ ▪▪ ▪            ▪            ▪ ▪          ▪  ▪
//   spans     ──────            ─            ───          (in the tail, which is in memory)
//             from the page cache, on the loop ─► from the first miss on: one trip to a thread (read-scheduler.ts)
//
// A span is one read of a file. It covers ranges that are so near that copying their gaps costs less than more reads.
// Where the system cannot be asked what its page cache has, known-pages.ts decides what is read on the loop.
//
// Reads of the index have no rate limit. Any other read from disk counts as at least a page of 4 KiB. Without
// RWF_NOWAIT every read in a thread counts, even if the page cache has its bytes.
//
// The broker has no cache of its own for store files. It relies on the operating system's page cache.

import { type Clock, setBytes, viewOf } from '../../../common/index.ts';
import { type FileHandle, gatherCached } from '../../../io/index.ts';
import { KnownPages } from './known-pages.ts';
import type { Gathered, ReadScheduler } from './read-scheduler.ts';
import type { SegmentFile } from './segment-directory.ts';
import type { Chunk } from './segment-memory.ts';
import type { Steps } from './steps.ts';

/** A range joins a span if that makes the span less than this much longer, or if there is no gap. */
const MERGE_BYTES = { cached: 6 * 1024, inThread: 12 * 1024 };
/** A batch of spans has at most this many bytes, unless it is a single range. */
const BATCH_BYTES = 256 * 1024;
/** A read from the page cache costs about as much time as copying this many more bytes. */
const CALL_BYTES = 4096;
/** After reading this much from the page cache, readers wait for the next turn of the event loop. */
const TURN_BYTES = 16 * 1024 * 1024;

export interface Ranges {
  readonly count: number;
  readonly positions: ArrayLike<number>;
  readonly sizes: ArrayLike<number>;
}

/** The files that positions refer to. Each range must be written, and within one file. */
export interface RangeSource {
  /** @throws GantryError REMOVED if no file has the position any more. */
  fileAt(position: number): SegmentFile;
  chunkAt?(position: number): Chunk | undefined;
  /** The bytes from this position on were written recently. */
  readonly cachedFrom?: number;
}

/** Gets a range, which lies at `at` in `bytes` and `view`. They are valid only during the call. */
export type RangeVisitor = (index: number, bytes: Uint8Array, view: DataView, at: number) => void;

/** One read and its progress. The ranges follow each other in a buffer, or are only shown to a visitor. */
export class RangeRead {
  readonly ranges: Ranges;
  readonly target: Uint8Array | RangeVisitor;
  /** The ranges [next, end) are still to be read, and the first of them belongs at `at` in the buffer. */
  next = 0;
  end: number;
  at: number;

  constructor(ranges: Ranges, target: Uint8Array | RangeVisitor, at = 0) {
    this.ranges = ranges;
    this.target = target;
    this.end = ranges.count;
    this.at = at;
  }

  /** Takes the next ranges, as long as they are within [start, end). The byte at `start` is `bytes[at]`. */
  take(start: number, end: number, bytes: Uint8Array, view: DataView, at: number): void {
    const { positions, sizes } = this.ranges;
    const { target } = this;
    const { buffer, byteOffset } = bytes;
    while (this.next < this.end) {
      const position = positions[this.next]!;
      let stop = position + sizes[this.next]!;
      if (position < start || stop > end) return;
      const from = (position - start + at) | 0;
      if (typeof target === 'function') {
        target(this.next++, bytes, view, from);
        continue;
      }
      while (++this.next < this.end && positions[this.next] === stop && stop + sizes[this.next]! <= end) {
        stop += sizes[this.next]!;
      }
      const length = (stop - position) | 0;
      // This costs half as much as `subarray`.
      setBytes(target, new Uint8Array(buffer, byteOffset + from, length), this.at);
      this.at += length;
    }
  }

  /** Takes the ranges that lie in the first `length` bytes of a batch's spans, which follow each other in `bytes`. */
  takeSpans({ file, spans }: Batch, bytes: Uint8Array, view: DataView, length: number): void {
    for (let i = 0, at = 0; at < length; at += spans[i + 1]!, i += 2) {
      const start = file.base + spans[i]!;
      this.take(start, start + Math.min(spans[i + 1]!, length - at), bytes, view, at);
    }
  }

  /** Passes the ranges that are complete after `length` bytes were read straight into the buffer. */
  advance(length: number): void {
    const { sizes } = this.ranges;
    const limit = this.at + length;
    while (this.next < this.end && this.at + sizes[this.next]! <= limit) this.at += sizes[this.next++]!;
  }
}

/** The next spans of a read, all in one file. */
interface Batch {
  readonly file: SegmentFile;
  /** A position in the file and a length for each. */
  readonly spans: number[];
  readonly bytes: number;
  /** The read's buffer, if the spans have no gaps and so can go straight into it. */
  readonly direct: Uint8Array | undefined;
}

export class RangeReader {
  readonly #known: KnownPages;
  readonly #lane: ReadScheduler;
  readonly #clock: Clock;
  /** It never holds bytes across a wait, so all reads share it. */
  #scratch: { readonly bytes: Uint8Array; readonly view: DataView } | undefined;
  #turnBytes = 0;

  constructor(lane: ReadScheduler, clock: Clock) {
    this.#lane = lane;
    this.#clock = clock;
    this.#known = new KnownPages(clock);
  }

  /** Whether a miss suggests that the page cache lacks the bytes. If not, nothing is read on the loop for now. */
  get seesPageCache(): boolean {
    return !this.#known.isSuspended;
  }

  /** Notes that a thread has just read ranges of a file, which the page cache therefore has. */
  noteRead({ openHandle: handle }: SegmentFile, ranges: readonly number[]): void {
    if (handle?.refusesCachedReads()) this.#known.note(handle, ranges);
  }

  /**
   * Reads all that is left of `read`. @throws GantryError IO, REMOVED: `read.next` is the first range that is missing.
   */
  *read(source: RangeSource, read: RangeRead, lane: ReadScheduler = this.#lane): Steps {
    if (this.isTurnSpent) yield* this.nextTurn();
    while (!this.readCached(source, read)) {
      const batch = nextBatch(source, read, MERGE_BYTES.inThread);
      let outcome: Parameters<Gathered> | undefined;
      yield (ready) => {
        lane.gather(batch.file, batch.spans, batch.direct?.subarray(read.at), (...gathered) => {
          outcome = gathered;
          ready();
        });
      };
      // Steps continue within `ready`, so the lane's bytes are still valid here.
      const [error, bytes, length] = outcome!;
      if (batch.direct !== undefined) read.advance(length);
      else read.takeSpans(batch, bytes, viewOf(bytes), length);
      if (error !== undefined) throw error;
      this.noteRead(batch.file, batch.spans);
    }
  }

  /** Works like `read`, for a single range. `position` counts from the start of the file. */
  *readOne(file: SegmentFile, position: number, length: number, target: Uint8Array, isHot = false): Steps {
    if (this.isTurnSpent) yield* this.nextTurn();
    if (this.readOneCached(file.openHandle, position, length, target, isHot)) return;
    yield (ready) => this.#lane.gather(file, [position, length], target, ready);
    this.noteRead(file, [position, length]);
  }

  /** Reads a single range if that needs no wait. Returns whether it has. */
  readOneCached(
    handle: FileHandle | undefined,
    position: number,
    length: number,
    target: Uint8Array,
    isHot = false,
  ): boolean {
    // A closed lane closes the file again, which the caller may just have opened.
    if (handle === undefined || this.#lane.isClosed) return false;
    return this.#gather(handle, [position, length], target, 0, isHot ? 0 : Number.POSITIVE_INFINITY) === length;
  }

  /** Does the part of `read` that needs no wait. Returns whether that was all. */
  readCached(source: RangeSource, read: RangeRead): boolean {
    while (read.next < read.end) {
      const first = read.next;
      const chunk = source.chunkAt?.(read.ranges.positions[first]!);
      if (chunk !== undefined) read.take(chunk.start, chunk.start + chunk.used, chunk.bytes, chunk.view, 0);
      if (read.next === first && !this.#readBatch(source, read)) return false;
    }
    return true;
  }

  /** A reader that always finds its bytes in the page cache would otherwise hold up the event loop for good. */
  get isTurnSpent(): boolean {
    return this.#turnBytes >= TURN_BYTES;
  }

  *nextTurn(): Steps {
    yield (ready) => this.#clock.soon(ready);
  }

  #readBatch(source: RangeSource, read: RangeRead): boolean {
    const batch = nextBatch(source, read, MERGE_BYTES.cached);
    const handle = batch.file.openHandle;
    if (handle === undefined) return false;
    const cachedFrom = (source.cachedFrom ?? Number.POSITIVE_INFINITY) - batch.file.base;
    let got: number;
    if (batch.direct !== undefined) {
      got = this.#gather(handle, batch.spans, batch.direct, read.at, cachedFrom);
      read.advance(got);
    } else {
      this.#scratch ??= withView(new Uint8Array(BATCH_BYTES));
      got = this.#gather(handle, batch.spans, this.#scratch.bytes, 0, cachedFrom);
      read.takeSpans(batch, this.#scratch.bytes, this.#scratch.view, got);
    }
    return got === batch.bytes;
  }

  /** Reads spans on the loop, up to the first miss. `cachedFrom` counts from the start of the file. */
  #gather(handle: FileHandle, spans: readonly number[], target: Uint8Array, at: number, cachedFrom: number): number {
    const got = handle.refusesCachedReads()
      ? this.#known.gather(handle, spans, target, at, cachedFrom)
      : gatherCached(handle, spans, target, at);
    this.#spend(got, spans.length / 2);
    return got;
  }

  /** The count is reset only once it is half of the limit, so that most turns schedule nothing. */
  #spend(bytes: number, calls: number): void {
    if (bytes === 0) return;
    const before = this.#turnBytes;
    this.#turnBytes += bytes + calls * CALL_BYTES;
    if (before >= TURN_BYTES / 2 || this.#turnBytes < TURN_BYTES / 2) return;
    this.#clock.soon(() => {
      this.#turnBytes = 0;
    });
  }
}

function withView(bytes: Uint8Array): { bytes: Uint8Array; view: DataView } {
  return { bytes, view: viewOf(bytes) };
}

function nextBatch(source: RangeSource, { ranges, next, end, target }: RangeRead, mergeBytes: number): Batch {
  const { positions, sizes } = ranges;
  const file = source.fileAt(positions[next]!);
  const { base, size: fileSize } = file;
  let bytes = sizes[next]!;
  const spans = [positions[next]! - base, bytes];
  let spanEnd = spans[0]! + bytes;
  let hasGaps = false;
  for (let i = next + 1; i < end; i++) {
    const position = positions[i]! - base;
    const size = sizes[i]!;
    if (position < 0 || position >= fileSize || source.chunkAt?.(positions[i]!) !== undefined) break;
    const gap = position - spanEnd;
    const merges = gap === 0 || (gap > 0 && gap + size < mergeBytes);
    const added = merges ? gap + size : size;
    if (bytes + added > BATCH_BYTES) break;
    if (merges) spans[spans.length - 1]! += added;
    else spans.push(position, size);
    hasGaps ||= added > size;
    bytes += added;
    spanEnd = position + size;
  }
  return { file, spans, bytes, direct: hasGaps || typeof target === 'function' ? undefined : target };
}

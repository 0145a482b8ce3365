// The tail is the end of the log in memory, as chunks in log order. It holds everything that is not written or not
// dispatched, and older bytes for readers, within a budget.
//
//    [ chunk ][ chunk ][ chunk, filling ]      a gap between two chunks is the rest of a file after its filler
//    └ released first            current ┘

import type { Chunk, SegmentFile, SegmentMemory } from '../segment/index.ts';

/** Chunks that only readers need are kept up to this many bytes. */
const TAIL_BYTES = 8 * 1024 * 1024;

export class Tail {
  /** The chunk for the next bytes, or undefined if they need a new one. */
  current: Chunk | undefined;
  readonly #memory: SegmentMemory;
  readonly #chunks: Chunk[] = [];
  #bytes = 0;
  #lastFound: Chunk | undefined;

  constructor(memory: SegmentMemory) {
    this.#memory = memory;
  }

  /** Adds a chunk at the end and makes it the current one. */
  add(chunk: Chunk): Chunk {
    this.#chunks.push(chunk);
    this.#bytes += chunk.bytes.length;
    this.current = chunk;
    return chunk;
  }

  /** Returns the chunk that holds an offset, or undefined if that is not in memory. */
  at(offset: number): Chunk | undefined {
    const found = this.#lastFound;
    if (found !== undefined && offset >= found.start && offset < found.start + found.used) return found;
    const chunks = this.#chunks;
    let low = 0;
    let high = chunks.length - 1;
    // This is the usual case for readers that are far behind.
    if (high < 0 || offset < chunks[0]!.start) return undefined;
    while (low <= high) {
      const middle = (low + high) >> 1;
      const chunk = chunks[middle]!;
      if (offset < chunk.start) high = middle - 1;
      else if (offset >= chunk.start + chunk.used) low = middle + 1;
      else {
        this.#lastFound = chunk;
        return chunk;
      }
    }
    return undefined;
  }

  /** Returns the first chunk that begins after `offset`. */
  behind(offset: number): Chunk | undefined {
    return this.#chunks.find((chunk) => chunk.start > offset);
  }

  /** Tells whether everything above `committed` is in mapped memory, so that it needs no write. */
  isInFiles(committed: number): boolean {
    for (let i = this.#chunks.length - 1; i >= 0; i--) {
      const chunk = this.#chunks[i]!;
      if (chunk.start + chunk.used <= committed) return true;
      // Mapped chunks must not follow unwritten ones.
      if (!chunk.mapped) return false;
    }
    return true;
  }

  /** Frees the oldest chunks while the tail is over its budget, but only those that end at or below `keepFrom`. */
  trim(keepFrom: number): void {
    while (this.#bytes > TAIL_BYTES && this.#chunks.length > 1) {
      const chunk = this.#chunks[0]!;
      if (chunk.start + chunk.used > keepFrom) return;
      this.#dropFirst();
    }
  }

  /** Frees the chunks of the log's oldest file. */
  dropFile(file: SegmentFile): void {
    while (this.#chunks[0]?.file === file) this.#dropFirst();
  }

  #dropFirst(): void {
    const chunk = this.#chunks.shift()!;
    if (this.#lastFound === chunk) this.#lastFound = undefined;
    if (this.current === chunk) this.current = undefined;
    this.#release(chunk);
  }

  /** Drops everything from `offset` on. */
  truncateTo(offset: number): void {
    let last = this.#chunks.at(-1);
    while (last !== undefined && last.start >= offset) {
      this.#chunks.pop();
      this.#release(last);
      last = this.#chunks.at(-1);
    }
    if (last !== undefined) last.used = Math.min(last.used, offset - last.start);
    // A chunk that ends with its file takes no more bytes.
    const goesOn = last !== undefined && last.start + last.used === offset && last.file.end > offset;
    this.current = goesOn ? last : undefined;
    this.#lastFound = undefined;
  }

  #release(chunk: Chunk): void {
    this.#bytes -= chunk.bytes.length;
    this.#memory.release(chunk);
  }
}

// Provides the memory that holds appended bytes until they are committed. There are two kinds (`gantrySegments`):
//
//   buffered   memory of the process; a commit writes it to the file                            (the default)
//   mapped     pages of the file itself, reserved and present before they are needed; a commit has nothing to write
//
// A chunk holds bytes [start, start + used) of the log. Only a commit needs to know whether it is mapped
// (docs/design/store.md).

import type { SegmentFile } from './segment-directory.ts';

/** A piece of the log in memory. */
export interface Chunk {
  readonly start: number;
  used: number;
  readonly bytes: Uint8Array;
  /** The view covers the same bytes. */
  readonly view: DataView;
  readonly file: SegmentFile;
  /** True if the bytes are the file's own pages, so writing them here writes the file. */
  readonly mapped: boolean;
}

/** Hands out the memory that the log grows in. */
export interface SegmentMemory {
  /** Whether chunks can be pages of the file itself. */
  readonly isMapped: boolean;
  /**
   * Returns memory for at least `size` bytes at `offset`. The memory may be mapped only if `mayMap` says that all
   * earlier bytes are in the file. Otherwise a kill could leave a hole in the log.
   */
  chunkFor(file: SegmentFile, offset: number, size: number, mayMap: boolean): Chunk;
  /**
   * Tells whether a chunk at `offset` would be mapped. If so, the caller ends its buffered chunk early, to get back to
   * mapped memory.
   */
  canMap(file: SegmentFile, offset: number): boolean;
  /** Releases a chunk that is no longer read. */
  release(chunk: Chunk): void;
  /** Returns an uncleared buffer of at least `size` bytes. It must become a chunk or be given back. */
  takeBuffer(size: number): Uint8Array;
  giveBuffer(bytes: Uint8Array): void;
  /** Called as the log moves on: `next` is the file after the one that contains `offset`. */
  advance(file: SegmentFile, offset: number, next: SegmentFile | undefined): void;
  /**
   * Releases everything held for a file, except chunks. It is called before a truncation or removal, and, with no
   * `file` argument, when the log closes.
   */
  forget(file?: SegmentFile): void;
}

/** An ordinary chunk has this many bytes. A larger record or batch gets a chunk of its own, a multiple of that. */
const CHUNK_BYTES = 1024 * 1024;
/**
 * At most FREE_CHUNKS ordinary buffers, and FREE_LONG_BYTES of longer ones, are kept for reuse. Fresh memory costs a
 * page fault every 4 KiB.
 */
const FREE_CHUNKS = 6;
const FREE_LONG_BYTES = 24 * CHUNK_BYTES;

/** Keeps appended bytes in the memory of the process. */
export class BufferedMemory implements SegmentMemory {
  readonly isMapped = false;
  readonly #free: Uint8Array[] = [];
  readonly #freeLong: Uint8Array[] = [];

  chunkFor(file: SegmentFile, offset: number, size: number): Chunk {
    const bytes = this.takeBuffer(size);
    return { start: offset, used: 0, bytes, view: new DataView(bytes.buffer), file, mapped: false };
  }

  canMap(): boolean {
    return false;
  }

  release(chunk: Chunk): void {
    this.giveBuffer(chunk.bytes);
  }

  takeBuffer(size: number): Uint8Array {
    return size <= CHUNK_BYTES ? (this.#free.pop() ?? new Uint8Array(CHUNK_BYTES)) : this.#longBytes(size);
  }

  giveBuffer(bytes: Uint8Array): void {
    if (bytes.length === CHUNK_BYTES) {
      if (this.#free.length < FREE_CHUNKS) this.#free.push(bytes);
      return;
    }
    const kept = this.#freeLong.reduce((sum, other) => sum + other.length, 0);
    if (kept + bytes.length <= FREE_LONG_BYTES) this.#freeLong.push(bytes);
  }

  advance(): void {}

  forget(): void {}

  #longBytes(size: number): Uint8Array {
    const at = this.#freeLong.findIndex((bytes) => bytes.length >= size);
    if (at >= 0) return this.#freeLong.splice(at, 1)[0]!;
    return new Uint8Array(Math.ceil(size / CHUNK_BYTES) * CHUNK_BYTES);
  }
}

// Caches single records, called pieces, for readers whose records are far apart. A whole block would hold mostly bytes
// that these readers don't need. Pieces are grouped by the block in which they begin. When many pieces of one block are
// wanted, the whole block is read instead.

import type { GantryError } from '../../common/index.ts';
import type { ReadLane } from './read-lane.ts';
import { type SegmentFile, shortRead } from './segment-directory.ts';

/** A block is read whole if more pieces of it are wanted than this, or more than `1 / MAX_PIECES` of its bytes. */
const MAX_PIECES = 8;
/** A disk reads whole pages, so on average a piece costs it one page more than its length. */
const PAGE_BYTES = 4096;

export interface Piece {
  readonly position: number;
  readonly bytes: Uint8Array;
  /** The callbacks that wait for the read. Once it has ended, the field is undefined, and `bytes` are usable. */
  waiters: Array<(error?: GantryError) => void> | undefined;
}

export class PieceCache {
  readonly #read: ReadLane['read'];
  readonly #maxBytesOfBlock: number;
  readonly #maxBlocks: number;
  readonly #pieces = new Map<number, Piece[]>();

  /** Pieces of `maxBlocks` blocks are kept, and more only while the oldest are still being read. */
  constructor(read: ReadLane['read'], blockBytes: number, maxBlocks: number) {
    this.#read = read;
    this.#maxBytesOfBlock = blockBytes / MAX_PIECES;
    this.#maxBlocks = maxBlocks;
  }

  /**
   * Returns a piece that begins in the block `key`, and starts its read if it is new. Returns undefined if the block
   * should be read whole. `isEarly` means that the piece is only read ahead; then undefined is also returned if the
   * cache is full.
   */
  get(key: number, file: SegmentFile, position: number, length: number, isEarly: boolean): Piece | undefined {
    const pieces = this.#pieces.get(key) ?? [];
    let wanted = length;
    for (const piece of pieces) {
      if (piece.position === position && piece.bytes.length === length) return piece;
      wanted += piece.bytes.length;
    }
    if (pieces.length >= MAX_PIECES || wanted > this.#maxBytesOfBlock) return undefined;
    if (!this.#pieces.has(key) && !this.#makeRoom() && isEarly) return undefined;
    const piece: Piece = { position, bytes: new Uint8Array(length), waiters: [] };
    pieces.push(piece);
    this.#pieces.set(key, pieces);
    const ended = (error: GantryError | undefined, got: number): void => {
      const failure = got < length ? (error ?? shortRead(file, position, length, got)) : undefined;
      if (failure !== undefined) pieces.splice(pieces.indexOf(piece), 1);
      const waiters = piece.waiters!;
      piece.waiters = undefined;
      for (const ready of waiters) ready(failure);
    };
    this.#read(file, piece.bytes, length, position, ended, length + PAGE_BYTES);
    return piece;
  }

  /** Drops the pieces of the blocks from `from` to below `to`. Their waiters are still called, and ask again. */
  drop(from: number, to: number): void {
    for (const key of this.#pieces.keys()) if (key >= from && key < to) this.#pieces.delete(key);
  }

  /**
   * Drops the oldest pieces. Returns false if it meets a piece that is still being read. It stops there, because the
   * same reader will need the newer pieces too.
   */
  #makeRoom(): boolean {
    for (const [key, pieces] of this.#pieces) {
      if (this.#pieces.size < this.#maxBlocks) break;
      if (pieces.some((piece) => piece.waiters !== undefined)) return false;
      this.#pieces.delete(key);
    }
    return true;
  }
}

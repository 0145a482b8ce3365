// The layout of a piece's object. A checksum follows each block, so any part can be fetched and checked with one GET.
//
//   [ block 0, 32 KiB ][ sum ][ block 1, 32 KiB ][ sum ] … [ last block, shorter ][ sum ]
//
// A sum also depends on the object's name and the block's number, so a sound block in the wrong place fails too.

import { crc32, viewOf } from '../../common/index.ts';
import type { ByteRange } from '../target/index.ts';
import type { Steps } from './steps.ts';

export const BLOCK_BYTES: number = 32 * 1024;
const SUM_BYTES = 4;
const STRIDE = BLOCK_BYTES + SUM_BYTES;
const BLOCKS_PER_STEP = 8;

/** Returns the length of the object that holds this many bytes of the log. */
export function objectBytes(logBytes: number): number {
  return logBytes + SUM_BYTES * Math.ceil(logBytes / BLOCK_BYTES);
}

/** Turns the first `length` bytes of `buffer` into the object `key`, in place. The buffer must have room for it. */
export function* addSums(key: string, buffer: Uint8Array, length: number): Steps<Uint8Array> {
  const view = viewOf(buffer);
  const seed = crc32(Buffer.from(key));
  // The last block moves first, so that none is overwritten before it has moved.
  for (let block = Math.ceil(length / BLOCK_BYTES) - 1; block >= 0; block--) {
    const from = block * BLOCK_BYTES;
    const size = Math.min(BLOCK_BYTES, length - from);
    const to = block * STRIDE;
    buffer.copyWithin(to, from, from + size);
    view.setUint32(to + size, (crc32(buffer, to, to + size) + seed + block) >>> 0);
    if (block > 0 && block % BLOCKS_PER_STEP === 0) yield;
  }
  return buffer.subarray(0, objectBytes(length));
}

/** Returns the part of an object that has the blocks for the bytes [from, to) of a piece with `stored` bytes. */
export function blockRange(from: number, to: number, stored: number): ByteRange {
  const start = Math.floor(from / BLOCK_BYTES) * STRIDE;
  return { start, length: Math.min(Math.ceil(to / BLOCK_BYTES) * STRIDE, objectBytes(stored)) - start };
}

/**
 * Checks the answer to a GET of `blockRange`, and copies the piece's bytes from `from` on into all of `target`. Returns
 * what is wrong, or undefined.
 */
export function takeBlocks(
  key: string,
  range: ByteRange,
  answer: Uint8Array,
  from: number,
  target: Uint8Array,
): string | undefined {
  if (answer.length !== range.length) return `is cut: it ends before byte ${range.start + range.length}`;
  const view = viewOf(answer);
  const seed = crc32(Buffer.from(key));
  for (let at = 0, block = range.start / STRIDE; at < answer.length; at += STRIDE, block++) {
    const end = Math.min(at + BLOCK_BYTES, answer.length - SUM_BYTES);
    if (view.getUint32(end) !== (crc32(answer, at, end) + seed + block) >>> 0) {
      return `is altered: the block at byte ${range.start + at} has a wrong checksum`;
    }
    const place = block * BLOCK_BYTES - from;
    target.set(
      answer.subarray(at + Math.max(0, -place), Math.min(end, at + target.length - place)),
      Math.max(0, place),
    );
  }
  return undefined;
}

// The layout of a section, and of a log object in the bucket. A checksum follows each block, so any part can be fetched and
// checked with one read.
//
//   [ block 0, 32 KiB ][ checksum ][ block 1, 32 KiB ][ checksum ] … [ last block, shorter ][ checksum ]
//
// A checksum also depends on the object's name and the block's number, so an intact block in the wrong place fails too.

import { crc32, viewOf } from '../../common/index.ts';
import type { PausableWork } from './steps.ts';

export const BLOCK_BYTES: number = 32 * 1024;
export const CHECKSUM_BYTES = 4;
export const STRIDE: number = BLOCK_BYTES + CHECKSUM_BYTES;
const BLOCKS_PER_STEP = 8;

/** Returns the length of the object that holds this many bytes of the log. */
export function objectBytes(logBytes: number): number {
  return logBytes + CHECKSUM_BYTES * Math.ceil(logBytes / BLOCK_BYTES);
}

/** Returns how many bytes of the log an object of this length holds. */
export function logBytesOf(objectLength: number): number {
  return objectLength - CHECKSUM_BYTES * Math.ceil(objectLength / STRIDE);
}

/** Turns the first `length` bytes of `buffer` into the object `key`, in place. The buffer must have room for it. */
export function* addChecksums(key: string, buffer: Uint8Array, length: number): PausableWork<Uint8Array> {
  const view = viewOf(buffer);
  const seed = seedOf(key);
  // The last block moves first, so that none is overwritten before it has moved.
  for (let block = Math.ceil(length / BLOCK_BYTES) - 1; block >= 0; block--) {
    const from = block * BLOCK_BYTES;
    const size = Math.min(BLOCK_BYTES, length - from);
    const to = block * STRIDE;
    buffer.copyWithin(to, from, from + size);
    view.setUint32(to + size, checksumOf(buffer.subarray(to, to + size), seed, block));
    if (block > 0 && block % BLOCKS_PER_STEP === 0) yield;
  }
  return buffer.subarray(0, objectBytes(length));
}

/** Returns what the checksums of an object take from its name. */
export function seedOf(key: string): number {
  return crc32(Buffer.from(key));
}

/** `bytes` are a block and its checksum. */
export function isIntactBlock(bytes: Uint8Array, seed: number, block: number): boolean {
  const size = bytes.length - CHECKSUM_BYTES;
  return size > 0 && viewOf(bytes).getUint32(size) === checksumOf(bytes.subarray(0, size), seed, block);
}

function checksumOf(content: Uint8Array, seed: number, block: number): number {
  return (crc32(content) + seed + block) >>> 0;
}

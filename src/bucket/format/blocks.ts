// The layout of a log object or a section in the bucket. A checksum follows each block, so any part can be fetched and
// checked with one GET.
//
//   [ block 0, 32 KiB ][ checksum ][ block 1, 32 KiB ][ checksum ] … [ last block, shorter ][ checksum ]
//
// A checksum also depends on the object's name and the block's number, so an intact block in the wrong place fails too.

import { crc32, viewOf } from '../../common/index.ts';
import type { Bucket, ByteRange, ScanOptions, TakeBytes } from '../target/index.ts';
import { BucketDamage, getNeeded, needed } from './damage.ts';
import type { PausableWork } from './steps.ts';

export const BLOCK_BYTES: number = 32 * 1024;
const CHECKSUM_BYTES = 4;
const STRIDE = BLOCK_BYTES + CHECKSUM_BYTES;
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

/** An object that is stored in blocks, and the number of bytes that it holds without their checksums. */
export interface StoredObject {
  readonly key: string;
  readonly stored: number;
}

/**
 * Fetches the bytes [from, to) of an object's content with one GET. `take` gets them in order, each once, and only
 * after their block has passed its checksum.
 * @throws BucketError, BucketDamage, and what `take` throws.
 */
export async function scanBlocks(
  bucket: Bucket,
  object: StoredObject,
  from: number,
  to: number,
  take: TakeBytes,
  options?: ScanOptions,
): Promise<void> {
  const blocks = new BlockReader(bucket.url, object, from, to, take);
  await needed(bucket, object.key, bucket.scan(object.key, blocks.range, blocks.add, options));
  blocks.finish();
}

/** Returns the content of an object's first block, for a reader that does not know the object's length yet. */
export async function firstBlock(bucket: Bucket, key: string): Promise<Buffer> {
  const answer = await getNeeded(bucket, key, { start: 0, length: STRIDE });
  const content = Buffer.alloc(Math.max(1, answer.length - CHECKSUM_BYTES));
  const object = { key, stored: content.length };
  const blocks = new BlockReader(bucket.url, object, 0, content.length, (bytes) => content.set(bytes));
  blocks.add(answer, 0);
  blocks.finish();
  return content;
}

/** Puts the parts of an answer together into blocks, and checks them. */
class BlockReader {
  /** The part of the object that has the wanted blocks. */
  readonly range: ByteRange;
  readonly #url: string;
  readonly #key: string;
  readonly #seed: number;
  readonly #from: number;
  readonly #to: number;
  readonly #take: TakeBytes;
  readonly #end: number;
  /** The position in the object of the next byte that is needed. */
  #next: number;
  /** Collects a block that arrives in several parts. */
  #collected: Uint8Array | undefined;
  #failure: { error: unknown } | undefined;

  constructor(url: string, { key, stored }: StoredObject, from: number, to: number, take: TakeBytes) {
    this.#url = url;
    this.#key = key;
    this.#seed = crc32(Buffer.from(key));
    this.#from = from;
    this.#to = to;
    this.#take = take;
    this.#next = Math.floor(from / BLOCK_BYTES) * STRIDE;
    this.#end = Math.min(Math.ceil(to / BLOCK_BYTES) * STRIDE, objectBytes(stored));
    this.range = { start: this.#next, length: this.#end - this.#next };
  }

  /** Skips what it has had already, or does not need. It never throws: a failure waits for `finish`. */
  readonly add: TakeBytes = (part, at) => {
    if (this.#failure !== undefined || at > this.#next) return;
    try {
      const partEnd = Math.min(at + part.length, this.#end);
      while (this.#next < partEnd) {
        const start = this.#next - (this.#next % STRIDE);
        const length = Math.min(STRIDE, this.#end - start);
        let bytes = part.subarray(this.#next - at, start + length - at);
        const had = this.#next - start;
        this.#next += bytes.length;
        if (bytes.length < length) {
          this.#collected ??= Buffer.allocUnsafeSlow(STRIDE);
          this.#collected.set(bytes, had);
          bytes = this.#collected.subarray(0, had + bytes.length);
        }
        if (bytes.length === length) this.#takeBlock(start / STRIDE, bytes);
      }
    } catch (error) {
      this.#failure = { error };
    }
  };

  finish(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
    if (this.#next < this.#end) {
      throw new BucketDamage(this.#url, this.#key, `is truncated: it ends before byte ${this.#end}`);
    }
  }

  /** `bytes` are a block and its checksum. */
  #takeBlock(block: number, bytes: Uint8Array): void {
    const size = bytes.length - CHECKSUM_BYTES;
    if (viewOf(bytes).getUint32(size) !== (crc32(bytes, 0, size) + this.#seed + block) >>> 0) {
      const reason = `is corrupt: the block at byte ${block * STRIDE} has a wrong checksum`;
      throw new BucketDamage(this.#url, this.#key, reason);
    }
    const start = block * BLOCK_BYTES;
    const from = Math.max(start, this.#from);
    this.#take(bytes.subarray(from - start, Math.min(size, this.#to - start)), from);
  }
}

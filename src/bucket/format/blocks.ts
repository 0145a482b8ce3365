// Fetches parts of a log object or a section from the bucket, and checks their blocks (store/sections/blocks.ts).

import { BLOCK_BYTES, CHECKSUM_BYTES, isIntactBlock, objectBytes, STRIDE, seedOf } from '../../store/index.ts';
import type { Bucket, ByteRange, ScanOptions, TakeBytes } from '../target/index.ts';
import { BucketDamage, getNeeded, needed } from './damage.ts';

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
    this.#seed = seedOf(key);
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
    if (!isIntactBlock(bytes, this.#seed, block)) {
      const reason = `is corrupt: the block at byte ${block * STRIDE} has a wrong checksum`;
      throw new BucketDamage(this.#url, this.#key, reason);
    }
    const start = block * BLOCK_BYTES;
    const from = Math.max(start, this.#from);
    this.#take(bytes.subarray(from - start, Math.min(size, this.#to - start)), from);
  }
}

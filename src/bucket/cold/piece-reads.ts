// Reads the log's pieces straight into a buffer of `FetchBuffers`, so that a GET allocates no buffer of its own.

import { blockRange, takeBlocks } from '../format/blocks.ts';
import { BucketDamage, type BucketLog, pieceKey } from '../format/index.ts';
import { type Bucket, type ByteRange, faultOf } from '../target/index.ts';

/**
 * Fetches the bytes [from, to) of an object with `stored` bytes of content, and returns them at the start of `buffer`.
 * The GET puts the blocks there with their checksums, and each block is checked and then moved towards the start.
 * @throws BucketError, BucketDamage
 */
export async function readBlocks(
  bucket: Bucket,
  { key, stored }: { key: string; stored: number },
  from: number,
  to: number,
  buffer?: Uint8Array,
): Promise<Uint8Array> {
  const range: ByteRange = blockRange(from, to, stored);
  const answer = await bucket.get(key, range, buffer).catch((error: unknown) => {
    throw faultOf(error) === 'missing' ? new BucketDamage(bucket.url, key, 'is missing', true) : error;
  });
  const bytes = buffer?.subarray(0, to - from) ?? Buffer.allocUnsafeSlow(to - from);
  const fault = takeBlocks(key, range, answer, from, bytes);
  if (fault !== undefined) throw new BucketDamage(bucket.url, key, fault);
  return bytes;
}

/** Works like `log.read`, but puts the bytes at the start of `buffer`. */
export async function readPieces(log: BucketLog, from: number, to: number, buffer: Uint8Array): Promise<Uint8Array> {
  let at = from;
  try {
    for await (const piece of log.pieces(from, to)) {
      const { start, stored } = piece;
      const end = Math.min(to, start + stored);
      if (start > at || end <= at) break;
      const key = pieceKey(piece, log.manifest.fileSize);
      await readBlocks(log.bucket, { key, stored }, at - start, end - start, buffer.subarray(at - from));
      at = end;
    }
  } catch (error) {
    if (!(error instanceof BucketDamage && error.isMissing)) throw error;
  }
  // `log.read` handles the rare cases: a filler (the padding that ends a file), a gap, and a piece that the writer has
  // replaced with a merged one.
  return at < to ? await log.read(from, to, buffer) : buffer.subarray(0, to - from);
}

// Lists the part of the bucket's log that a new writer keeps.

import {
  addChecksums,
  atOnce,
  type BucketLog,
  type Entry,
  LogIndex,
  objectBytes,
  pieceKey,
  unlessDamaged,
} from '../format/index.ts';
import { pieceOf } from './cut-piece.ts';

/**
 * Returns the entries for the log below `end`, where a record begins. If that is inside a piece, the writer's disk may
 * lack the records before it, so they are copied into a new piece. If that fails for damage, `keptEnd` is lower.
 * @throws BucketError, BucketDamage
 */
export async function piecesBelow(
  log: BucketLog,
  end: number,
  writer: string,
): Promise<{ log: Entry[]; keptEnd: number }> {
  const { bucket, manifest } = log;
  if (end <= manifest.start) return { log: [], keptEnd: end };
  const whole = await new LogIndex(bucket).below(manifest.log, end);
  for await (const { start } of log.pieces(end, end)) {
    const buffer = Buffer.allocUnsafe(objectBytes(end - start));
    const bytes = await unlessDamaged(log.read(start, end, buffer));
    const piece = bytes && pieceOf(bytes, start, end, writer, manifest.fileSize);
    if (piece === undefined) return { log: whole, keptEnd: start };
    const key = pieceKey(piece, manifest.fileSize);
    await bucket.put(key, atOnce(addChecksums(key, buffer, piece.stored)));
    whole.push(piece);
  }
  return { log: whole, keptEnd: end };
}

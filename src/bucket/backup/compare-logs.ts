// Finds how far the log in the bucket matches the local log, by the last records of its pieces.

import { crc32, viewOf } from '../../common/index.ts';
import { BLANK_BYTES, frameSizeAt, MIN_RECORD_BYTES } from '../../message/index.ts';
import { type Comparison, commonEnd, findSharedEnd, hasBytes, withEnds } from '../../store/log/history/index.ts';
import type { BucketLog, Manifest, Piece } from '../format/index.ts';
import { readLocal, type UploadDependencies } from './source.ts';

type Store = UploadDependencies['store'];

/**
 * The bucket's pieces up to `sharedEnd` are equal to the local log, or older than all of it.
 * @throws BucketError, BucketDamage, GantryError IO, REMOVED
 */
export async function compareLogs(log: BucketLog, store: Store): Promise<Comparison> {
  const { start, end } = log.manifest;
  const first = Math.min(Math.max(start, store.watermarks.minimum), end);
  const { sharedEnd, isProven } = await findSharedEnd(first, end, async (at, limit) => {
    const piece = await pieceAt(log, at, limit);
    if (piece === undefined) return { isShared: false, start: at, end: limit };
    return { isShared: await isShared(log, store, piece), start: piece.start, end: piece.end };
  });
  return { sharedEnd, isProven: isProven || (await beginAlike(log, store, await pieceAt(log, first, end))) };
}

/**
 * Returns the physical offset at which the elections of the two logs diverge, or undefined if they have none in common.
 * Unlike `compareLogs`, this also finds a place in files that the disk does not have.
 */
export function divergenceOf(
  manifest: Manifest,
  { elections }: Pick<UploadDependencies, 'elections'>,
): number | undefined {
  const theirs = withEnds(manifest.elections ?? [], Infinity);
  // Unlike a Java broker, the writer has listed its own election. So its log has no bytes of a later one.
  const ours = withEnds(elections?.() ?? [], Infinity).filter(({ epoch }) => epoch <= (theirs.at(-1)?.epoch ?? 0));
  return commonEnd(ours, theirs);
}

/** Returns the first piece that overlaps [from, to). */
async function pieceAt(log: BucketLog, from: number, to: number): Promise<Piece | undefined> {
  for await (const piece of log.pieces(from, to)) return piece;
  return undefined;
}

async function isShared(log: BucketLog, store: Store, piece: Piece): Promise<boolean> {
  const { minimum, committed } = store.watermarks;
  if (piece.last < minimum || piece.end > committed) return false;
  const bytes = Buffer.allocUnsafe(piece.start + piece.stored - piece.last);
  await readLocal(store, piece.last, bytes);
  if (crc32(bytes) !== piece.lastCrc) return false;
  if (piece.stored > BLANK_BYTES) return true;
  // A filler alone proves nothing, since every log with records of the same lengths has it.
  const before = await pieceAt(log, piece.start - 1, piece.start);
  return before !== undefined && (await isShared(log, store, before));
}

/** Returns whether the local log has the first record of a piece. */
async function beginAlike(log: BucketLog, store: Store, piece: Piece | undefined): Promise<boolean> {
  const { minimum, committed } = store.watermarks;
  if (piece === undefined || piece.stored < MIN_RECORD_BYTES || piece.start < minimum) return false;
  const size = frameSizeAt(viewOf(await log.read(piece.start, piece.start + BLANK_BYTES)), 0);
  if (size < MIN_RECORD_BYTES || size > piece.stored || piece.start + size > committed) return false;
  return await hasBytes(store, piece.start, await log.read(piece.start, piece.start + size), { isPaced: false });
}

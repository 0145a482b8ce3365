// Does the part of self-repair that belongs to a start: finds out which sums still describe the log, and mends what the
// start is about to read.

import type { FileSystem } from '../../io/index.ts';
import { ENTRY_HEAD_BYTES, Verify } from '../../message/index.ts';
import { bytesAt, type DamagedRun, frameAt } from '../scan/resync.ts';
import { type SegmentFile, segmentAt } from '../segment/index.ts';
import type { Mender } from './mender.ts';
import { BLOCK_BYTES, fitsSum, type SumTable, sumsFolder } from './sum-table.ts';

const STEP_BYTES = 64 * BLOCK_BYTES;
/** If the newest sums fail, this many blocks are tried one by one, and older ones in growing steps. */
const NEAR_BLOCKS = 64;

/** Sums that nobody keeps in step with the log would be wrong after its next cut. @throws GantryError IO. */
export function removeSums(fs: FileSystem, root: string): void {
  if (fs.stat(sumsFolder(root)) === undefined) return;
  fs.removeTree(sumsFolder(root));
  fs.syncDirectory(`${root}/gantry`);
}

/**
 * Returns the offset below which the sums still count after a Java broker has run. It may have cut the log anywhere,
 * and written other records. But if one block still has its sum, no cut has reached the bytes before it.
 * @throws GantryError IO.
 */
export function trustedEnd(sums: SumTable, files: readonly SegmentFile[]): number {
  const minimum = files[0]?.base ?? 0;
  let end = Math.min(sums.savedEnd(), files.at(-1)?.end ?? 0);
  for (let tried = 0; end > minimum; tried++) {
    const block = sums.blockOf(end - 1);
    const sum = sums.get(block);
    if (sum !== undefined && sum.used > 0) {
      const bytes = bytesAt(segmentAt(files, block)!, block, sum.used);
      if (bytes !== undefined && fitsSum(sum, bytes)) return block + sum.used;
    }
    end = block - (tried < NEAR_BLOCKS ? 0 : 2 ** (tried - NEAR_BLOCKS) * BLOCK_BYTES);
  }
  return 0;
}

/**
 * Compares [from, to) of the log with its sums, and mends what differs, as far as a source has it. No byte from
 * `durableTo` on is put back: a cut lowers that mark first, so an interrupted one may have left the sums of cut bytes.
 */
export async function mendBlocks(
  mender: Mender,
  files: readonly SegmentFile[],
  from: number,
  to: number,
  durableTo: number,
): Promise<void> {
  const { sums } = mender;
  const limit = Math.min(to, durableTo, sums.savedEnd(), mender.trustedEnd);
  for (let start = sums.blockOf(from); start < limit; ) {
    const file = segmentAt(files, start);
    if (file === undefined) return;
    const end = Math.min(file.end, start + STEP_BYTES, sums.blockEnd(limit - 1));
    for (const place of mender.badBlocks(start, await mender.read(file, start, end))) {
      if (place.start + (sums.get(place.start)?.used ?? 0) <= durableTo) await mender.mend(place);
    }
    start = end;
  }
}

/** Mends damaged records, the newest first: each is then a witness for those before it. Returns whether any was. */
export async function mendRuns(mender: Mender, runs: readonly DamagedRun[]): Promise<boolean> {
  const before = mender.book.mended.log;
  for (const { file, start, end, reason } of runs.toReversed()) {
    // A run ends at a record, and so includes the head of its DLedger entry.
    const entry = end - ENTRY_HEAD_BYTES;
    const isEntry = entry > start && (frameAt(file, entry, Verify.STRUCTURE)?.record.headBytes ?? 0) > 0;
    if (end > start) await mender.mend({ kind: 'records', start, end: isEntry ? entry : end, reason });
  }
  return mender.book.mended.log > before;
}

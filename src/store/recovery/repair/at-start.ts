// Does the part of self-repair that belongs to a start: finds out which checksums still describe the log, and repairs
// what the start is about to read.

import type { FileSystem } from '../../../io/index.ts';
import { ENTRY_HEAD_BYTES, Verify } from '../../../message/index.ts';
import { bytesAt, type DamagedRun, frameAt } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';
import { BLOCK_BYTES, type ChecksumTable, checksumsFolder, fitsChecksum } from './checksum-table.ts';
import { hasWholeHead } from './frames.ts';
import type { Repairer } from './repairer.ts';

const STEP_BYTES = 64 * BLOCK_BYTES;
/** `trustedEnd` tries this many of the newest blocks one by one. Further back, it doubles its step each time. */
const NEAR_BLOCKS = 64;

/**
 * Removes all checksums, for a store that runs without self-repair. They would be wrong after the next truncation of
 * its log.
 * @throws GantryError IO.
 */
export function removeChecksums(fs: FileSystem, root: string): void {
  if (fs.stat(checksumsFolder(root)) === undefined) return;
  fs.removeTree(checksumsFolder(root));
  fs.syncDirectory(`${root}/gantry`);
}

/**
 * Returns the offset below which the checksums are still valid after a program has run that does not keep them, such as
 * a Java broker. That program may have truncated the log anywhere, and written other records after the truncation.
 *
 * A truncation removes all later files. So if a block still fits its checksum, no truncation has reached the files
 * before the block's own. Two cases need care:
 * - The block proves nothing about its own file. Java does not erase what it truncates, so old blocks may follow new ones.
 * - The block must hold the head of a record. A block in the middle of a long body can be equal in two different logs.
 *
 * @throws GantryError IO.
 */
export function trustedEnd(checksums: ChecksumTable, files: readonly SegmentFile[]): number {
  const minimum = files[0]?.base ?? 0;
  let end = Math.min(checksums.savedEnd(), files.at(-1)?.end ?? 0);
  for (let tried = 0; end > minimum; tried++) {
    const block = checksums.blockOf(end - 1);
    const checksum = checksums.get(block);
    if (checksum !== undefined && checksum.used > 0) {
      const file = segmentAt(files, block)!;
      const bytes = bytesAt(file, block, checksum.used);
      if (bytes !== undefined && fitsChecksum(checksum, bytes) && hasWholeHead(bytes, block)) return file.base;
    }
    end = block - (tried < NEAR_BLOCKS ? 0 : 2 ** (tried - NEAR_BLOCKS) * BLOCK_BYTES);
  }
  return 0;
}

/**
 * Compares [from, to) of the log with its checksums, and repairs what differs if a source has the bytes. Nothing from
 * `durableTo` on is repaired. A truncation lowers the durable mark first and removes the checksums last, so after an
 * interrupted truncation the checksums past the mark may describe bytes that were truncated.
 */
export async function repairBlocks(
  repairer: Repairer,
  files: readonly SegmentFile[],
  from: number,
  to: number,
  durableTo: number,
): Promise<void> {
  const { checksums } = repairer;
  const limit = Math.min(to, durableTo, checksums.savedEnd(), repairer.trustedEnd);
  for (let start = checksums.blockOf(from); start < limit;) {
    const file = segmentAt(files, start);
    if (file === undefined) return;
    const end = Math.min(file.end, start + STEP_BYTES, checksums.blockEnd(limit - 1));
    for (const place of repairer.badBlocks(start, await repairer.read(file, start, end))) {
      if (place.start + (checksums.get(place.start)?.used ?? 0) <= durableTo) await repairer.repair(place);
    }
    start = end;
  }
}

/**
 * Repairs damaged records, and returns whether any were repaired. The newest come first, because a repair needs intact
 * records after the damage to prove that the source has the same history.
 */
export async function repairRuns(repairer: Repairer, runs: readonly DamagedRun[]): Promise<boolean> {
  const before = repairer.registry.repaired.log;
  for (const { file, start, end, reason } of runs.toReversed()) {
    // A damaged run ends where the next intact record begins. In a DLedger log, the intact head of that record's entry
    // precedes the record, and is left out of the repair.
    const entry = end - ENTRY_HEAD_BYTES;
    const isEntry = entry > start && (frameAt(file, entry, Verify.STRUCTURE)?.record.headBytes ?? 0) > 0;
    if (end > start) await repairer.repair({ kind: 'records', start, end: isEntry ? entry : end, reason });
  }
  return repairer.registry.repaired.log > before;
}

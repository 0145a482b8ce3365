// Decides how a consumer's records are read from the log. log-reads.ts gathers the facts, and carries out the plan.

import { BLOCK_BYTES } from '../segment/index.ts';

/** Records are dense if their mean gap is below this, or if they are longer than this. */
const DENSE_GAP_BYTES = 32 * 1024;
/**
 * Records less than a block apart are loaded in stretches too if their gaps are shorter than this many records.
 * A disk that is limited by its IOPS then gets about a quarter of the reads, and any other loses little by the added
 * bytes.
 */
const DENSE_GAP_RECORDS = 5;
/** Verifying the blocks of hot records from this length on would double the cost of their read. */
const LONG_RECORD_BYTES = 2048;

export interface ReadFacts {
  readonly meanBytes: number;
  readonly meanGapBytes: number;
  /** Whether this process has written the records recently, so that they are expected in the page cache. */
  readonly isHot: boolean;
  /** Whether the reader acts on bytes that no CRC covers, as a filter does on properties. */
  readonly needsChecksums: boolean;
  /** Whether many reads have missed the page cache near these records. */
  readonly isCrowded: boolean;
}

export interface ReadPlan {
  /** The blocks that must be verified before the page cache may serve the records. */
  readonly verifies: 'none' | 'old' | 'all';
  /** What the disk is asked for: only the records, the block around each, or stretches of several blocks. */
  readonly loads: 'records' | 'blocks' | 'stretches';
}

export function planRead({ meanBytes, meanGapBytes, isHot, needsChecksums, isCrowded }: ReadFacts): ReadPlan {
  // A checksum covers a whole block. If records are less than a block apart, verifying them loads every block anyway.
  const isNear = meanGapBytes < BLOCK_BYTES && (needsChecksums || meanGapBytes < DENSE_GAP_RECORDS * meanBytes);
  const isDense = meanGapBytes < DENSE_GAP_BYTES || meanBytes > DENSE_GAP_BYTES;
  if (isDense) return { verifies: meanBytes < LONG_RECORD_BYTES ? 'all' : 'old', loads: 'stretches' };
  // A look into the page cache would make the system fetch the missing records singly.
  if (isCrowded) return { verifies: 'old', loads: 'stretches' };
  if (needsChecksums) return { verifies: isHot ? 'none' : 'old', loads: isNear ? 'stretches' : 'blocks' };
  return isNear ? { verifies: 'old', loads: 'stretches' } : { verifies: 'none', loads: 'records' };
}

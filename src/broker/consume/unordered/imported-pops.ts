import type { Receipt } from '../popped/tracker.ts';

/** The pops of kvStore (RocksDB), while a master turns them into check points. */
export interface ImportedPops {
  /** Resolves when the log has all of the check points. Until then the jobs can't be counted. */
  readonly stored: Promise<void>;
  /**
   * A row of kvStore lacks the start offset and the revive queue of its receipt handle, so its check point has others.
   * Returns the handle that fits that check point, or undefined if the delivery has no row.
   */
  handleOf(receipt: Receipt, offset: number): Receipt['handle'] | undefined;
}

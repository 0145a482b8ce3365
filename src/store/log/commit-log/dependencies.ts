// What the store gives to the CommitLog and its parts, and the events that it gets from them.

import type { FailStop, GantryError } from '../../../common/index.ts';
import type { CopyLane, SyncLane } from '../../../io/index.ts';
import type { SegmentFile, SegmentMemory } from '../segment/index.ts';
import type { LogReadsDependencies } from './log-reads.ts';
import type { SegmentAllocatorDependencies } from './segment-allocator.ts';
import type { StoreStatus } from './store-status.ts';

export interface CommitLogDependencies extends SegmentAllocatorDependencies, LogReadsDependencies {
  readonly failStop: FailStop;
  readonly status: StoreStatus;
  files: SegmentFile[];
  /** The end of the log after recovery. */
  end: number;
  /** Runs the syncs. Without it, they share the thread pool with all other disk work. */
  lane?: SyncLane | undefined;
  /** Returns the lane for writes to a slow disk. Without it, they share that pool too. */
  writeLane?: () => SyncLane;
  /** Takes long writes while the loop is busy. */
  copyLane?: CopyLane | undefined;
  /** Holds appended bytes until they are written. The default is the memory of the process. */
  memory?: SegmentMemory;
  /** With the transient store pool, senders get their answers before the write, so a failed write is tried again. */
  hasPool: boolean;
  /** Whether the log may continue in the file that begins at `base`. If not, the next commit asks again. */
  mayCommitInto: (base: number) => boolean;
  /** Called from the event loop, never within an append. */
  onCommitted: () => void;
  onFlushed: () => void;
  /**
   * Called after a failed write, just before everything above `committed` is dropped. The dropped bytes have been
   * erased from the file.
   */
  onWriteFailed: (error: GantryError) => void;
}

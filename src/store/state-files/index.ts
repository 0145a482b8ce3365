// Reads and writes the files in `gantry/`, in which a running store saves facts for its next start.
//
// Those facts are the bounds and checksums of queues, which topics were deleted, and whether the log may have lost its
// last messages.

export { isCopiedStore, isSameBoot, markBoot } from './boot.ts';
export { DeletedTopics } from './deleted-topics.ts';
export { type BackendState, damageNote, readBackendState, saveBackendState } from './queue-backends.ts';
export {
  type BoundsByQueue,
  dropIndexBound,
  dropQueueBounds,
  eachBound,
  loadQueueBounds,
  noBounds,
  type QueueBeginning,
  type QueueBound,
  type QueueBounds,
  raiseBound,
  saveQueueBounds,
  saveQueueBoundsLater,
} from './queue-bounds.ts';
export { lastFileOf, queueChecksums, unitsChecksum, unitsLookedAt } from './queue-checksums.ts';
export { TailLoss } from './tail-loss.ts';

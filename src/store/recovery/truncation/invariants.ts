// Asserts the invariants that must hold after a start and after a truncation of the log (ARCHITECTURE.md,
// "Invariants").

import { assert, type FailStop } from '../../../common/index.ts';
import type { QueueStores } from '../../derived/consume-queue/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';

/**
 * Asserts that neither a queue nor the checkpoint reaches beyond `logEnd`, and that each queue's offsets are in order.
 */
export function assertFitsLog(
  { queueStores, checkpoint, failStop }: { failStop: FailStop; queueStores: QueueStores; checkpoint: StoreCheckpoint },
  logEnd: number,
): void {
  for (const queue of queueStores.all()) {
    assert(queue.maxPhysicalEnd <= logEnd, 'I1: a queue points behind the end of the log', failStop);
    assert(queue.maxOffset <= queue.nextOffset, 'I2: a queue would give out an offset that it has already', failStop);
    // The first offset of a batch queue is read from a unit on disk, which may be damaged.
    assert(queue.isBatch || queue.minOffset <= queue.maxOffset, 'I2: a queue begins behind its end', failStop);
  }
  assert(
    checkpoint.logicsPhysicalOffset <= logEnd,
    'I5: the checkpoint claims records behind the end of the log',
    failStop,
  );
}

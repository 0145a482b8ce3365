// Finds where a queue ended when the log ended at a given physical offset.

import { firstReached, unlessFailing } from '../../../common/index.ts';
import { type BatchQueue, BatchUnit, type ConsumeQueue, type QueueStores } from '../../derived/consume-queue/index.ts';
import { readUnit } from './truncate-queues.ts';

/**
 * Returns the queue offset of the first message whose record begins at `position` or later, but at least that of the
 * first local message. A unit that can't be read counts as such a message, so the result errs on the low side. It may
 * block on the disk, for a binary search.
 */
export function offsetAtPosition(queueStores: QueueStores, topic: string, queueId: number, position: number): number {
  const queue = queueStores.find(topic, queueId);
  if (queue === undefined) return 0;
  if (queue.maxPhysicalEnd <= position) return queue.maxOffset;
  return queue.isBatch ? inBatchQueue(queueStores, queue, position) : inPlainQueue(queueStores, queue, position);
}

function inPlainQueue({ queues }: QueueStores, queue: ConsumeQueue, position: number): number {
  return firstNotBefore(queue.minOffset, queue.maxOffset, (at) => {
    const unit = readUnit(queues, queue, at);
    return unit?.namesRecord === true && unit.start < position;
  });
}

function inBatchQueue({ batch }: QueueStores, queue: BatchQueue, position: number): number {
  const unit = new BatchUnit();
  let end = queue.minOffset;
  firstNotBefore(queue.firstUnit, queue.endUnit, (at) => {
    if (!batch.readSync(queue, at, unit) || unit.physicalOffset >= position) return false;
    end = Math.max(end, unit.base + unit.count);
    return true;
  });
  return end;
}

function firstNotBefore(from: number, to: number, isBefore: (index: number) => boolean): number {
  return firstReached(from, to, (at) => !unlessFailing(() => isBefore(at)));
}

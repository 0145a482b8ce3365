// With double writes, makes sure at the start that the second copy of a queue holds only units that the leading copy
// has too (combined-queues.ts).

import type { ConsumeQueue, QueueStore } from '../../derived/consume-queue/index.ts';
import type { CombinedQueues } from '../../derived/rocksdb-queues/index.ts';
import { lastPhysicalEnd } from '../truncation/index.ts';
import { recoverQueueStart } from './recover-queues.ts';

/**
 * Runs before the scan. It removes what only the following backend has, and empties copies that differ from the leading
 * queue.
 */
export function trimSecondary(queues: CombinedQueues, logMinimum: number): void {
  const leading = queues.backends[queues.leader];
  const following = queues.backends[queues.follower];
  for (const copy of [...following.all()]) {
    const queue = queues.find(copy.topic, copy.queueId);
    if (queue === copy) continue;
    if (queue === undefined) {
      following.removeQueue(copy);
    } else if (
      queue.isFresh ||
      queue.maxOffset < copy.firstKept ||
      differ(leading, queue, following, copy, logMinimum)
    ) {
      following.clear(copy);
    } else if (copy.maxOffset > queue.maxOffset) {
      following.dropTail(copy, queue.maxOffset, queue.maxPhysicalEnd);
    }
  }
}

/**
 * Runs after the scan. It hands the copies that lack units to the back-fill. The back-fill can only append, so a copy
 * that lacks old units is emptied first.
 */
export function findShortCopies(queues: CombinedQueues, logMinimum: number): void {
  const following = queues.backends[queues.follower];
  for (const queue of queues.backends[queues.leader].all()) {
    const copy = queue.copy!;
    recoverQueueStart(following, copy, logMinimum, false);
    if (copy.minOffset !== Math.min(queue.minOffset, copy.maxOffset)) following.clear(copy);
    if (copy.maxOffset < queue.maxOffset) queues.fill.add(queue);
  }
}

/**
 * Whether two backends of a queue name different records at the last queue offset that both have. Expired records are
 * ignored.
 */
export function differ(
  store: QueueStore,
  queue: ConsumeQueue,
  otherStore: QueueStore,
  other: ConsumeQueue,
  logMinimum: number,
): boolean {
  const end = Math.min(queue.maxOffset, other.maxOffset);
  const endIn = (backend: QueueStore, each: ConsumeQueue): number =>
    Math.max(logMinimum, end === each.maxOffset ? each.maxPhysicalEnd : lastPhysicalEnd(backend, each, end));
  return endIn(store, queue) !== endIn(otherStore, other);
}

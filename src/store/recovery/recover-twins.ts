// With double writes, makes sure at the start that each twin holds no other units than its leading queue (combined-queues.ts).

import type { CombinedQueues, ConsumeQueue, QueueStore } from '../consume-queue/index.ts';
import { lastPhysicalEnd } from '../cut/cut-queues.ts';
import { recoverQueueStart } from './recover-queues.ts';

/** Before the log is scanned: removes what only the following side has, and empties twins that went another way. */
export function trimTwins(queues: CombinedQueues, logMinimum: number): void {
  const [leading, following] = [queues.sides[queues.leader], queues.sides[queues.follower]];
  for (const twin of [...following.all()]) {
    const queue = queues.find(twin.topic, twin.queueId);
    if (queue === twin) continue;
    if (queue === undefined) following.removeQueue(twin);
    else if (queue.isFresh || queue.maxOffset < twin.firstKept || differ(leading, queue, following, twin, logMinimum))
      following.clear(twin);
    else if (twin.maxOffset > queue.maxOffset) following.dropTail(twin, queue.maxOffset, queue.maxPhysicalEnd);
  }
}

/** After the scan: hands the twins that lack units to the back-fill. It only appends, so those that lack old units are emptied. */
export function findShortTwins(queues: CombinedQueues, logMinimum: number): void {
  const following = queues.sides[queues.follower];
  for (const queue of queues.sides[queues.leader].all()) {
    const twin = queue.twin!;
    recoverQueueStart(following, twin, logMinimum, false);
    if (twin.minOffset !== Math.min(queue.minOffset, twin.maxOffset)) following.clear(twin);
    if (twin.maxOffset < queue.maxOffset) queues.fill.add(queue);
  }
}

/** Whether two sides of a queue name different records at the last ordinal that both have. Expired records don't count. */
export function differ(
  store: QueueStore,
  queue: ConsumeQueue,
  otherStore: QueueStore,
  other: ConsumeQueue,
  logMinimum: number,
): boolean {
  const end = Math.min(queue.maxOffset, other.maxOffset);
  const endIn = (side: QueueStore, each: ConsumeQueue): number =>
    Math.max(logMinimum, end === each.maxOffset ? each.maxPhysicalEnd : lastPhysicalEnd(side, each, end));
  return endIn(store, queue) !== endIn(otherStore, other);
}

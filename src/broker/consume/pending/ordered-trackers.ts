// An ordered message is tracked either by queue or by sharding key. These functions hide that difference from the
// requests of consumers and from an operator's actions.

import { isOrderedByKey } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { ReadLock } from '../popped/read-lock.ts';
import { type Change, type Changed, changedInOrder, type Receipt, type Tracker } from '../popped/tracker.ts';
import type { AdoptionDependencies } from './adoption.ts';

export type OrderedDependencies = Pick<
  AdoptionDependencies,
  'clock' | 'groups' | 'keys' | 'offsets' | 'orders' | 'queues'
>;

export function readLockOf(deps: OrderedDependencies, queue: GroupQueue): ReadLock | undefined {
  const { orders, queues } = deps;
  const table = orders.byKey.peek(queue)?.table;
  return table?.isLocked ? table : queues.find(queue.topic, queue.group, queue.queueId);
}

/**
 * Returns the tracker that is responsible for an ordered receipt. The group's setting alone does not decide that,
 * because the message may have been popped before the group switched between ordering by queue and ordering by sharding
 * key.
 */
export function orderedTrackerOf(deps: OrderedDependencies, receipt: Receipt): Tracker<never> {
  const { groups, keys, orders } = deps;
  const { byKey, byQueue } = orders;
  if (byQueue.lastPop(receipt) !== undefined) return byQueue;
  return byKey.peek(receipt) || isOrderedByKey(groups.find(receipt.group)) ? keys : byQueue;
}

export function changeOrdered(deps: OrderedDependencies, change: Change): Changed | string {
  const { clock, offsets } = deps;
  const { group, invisibleTimeMs, offset, queueId, topic } = change;
  if (offset < offsets.query(group, topic, queueId) || offsets.hasReset(group, topic, queueId)) {
    return changedInOrder(change, 'stale', clock.now() + invisibleTimeMs);
  }
  return orderedTrackerOf(deps, change).change(change);
}

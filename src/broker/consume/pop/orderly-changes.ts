// Changes when a message that was popped in order is delivered again. It stays in its queue, so no retry topic is used.

import type { ChangeReason } from '../../state/offset/order-info.ts';
import type { OrderContext, OrderedDelivery } from './adoption.ts';
import { KeyState } from './keys/open-key.ts';

/** `stale`: the message is finished, or was delivered again. `repeated`: it had already failed or been given back. */
export type ChangeOutcome = 'changed' | 'repeated' | 'stale';

/** No pop may be reading the queue. */
export function changeOrderly(
  { offsets, pop }: OrderContext,
  { group, offset, popTime, queueId, topic }: OrderedDelivery,
  visibleMs: number,
  reason: ChangeReason,
): ChangeOutcome {
  const committed = offsets.query(group, topic, queueId);
  if (offset < committed || offsets.hasReset(group, topic, queueId)) return 'stale';
  const keys = pop.order.byKey.find(topic, group, queueId, committed);
  const key = keys?.deliveredBy(popTime, offset);
  if (keys === undefined || key === undefined) {
    const last = pop.order.lastPop(topic, group, queueId);
    if (last?.popTime !== popTime || !last.offsets.includes(offset)) return 'stale';
    if (last.hiddenUntil(offset) === undefined) return 'stale';
    const wasOut = last.isOut(offset);
    // A late renewal must not cut a back-off short.
    if (!wasOut && reason.kind === 'renewal' && last.isLease) return 'stale';
    last.note(offset, reason);
    // Diagnosis must not count the next delivery as a repeat.
    const flows = offsets.find(group, topic)?.flows;
    if (reason.kind === 'unseen' && flows?.get(queueId)?.head === offset) flows.delete(queueId);
    pop.order.updateNextVisibleTime(topic, group, queueId, offset, popTime, visibleMs);
    return wasOut ? 'changed' : 'repeated';
  }
  const table = keys.keys;
  const wasOut = table.isOut(key);
  if (!wasOut && reason.kind === 'renewal') return 'stale';
  let state = table.state[key] as KeyState;
  if (wasOut && reason.kind === 'failure') {
    state = KeyState.FAILED;
    if (reason.lastError === undefined) table.lastError.delete(key);
    else table.lastError.set(key, reason.lastError);
  } else if (wasOut && reason.kind === 'unseen') {
    state = KeyState.WAITING;
    table.attempts[key]!--;
  }
  keys.hide(key, state, visibleMs);
  pop.keysChanged(keys);
  return wasOut ? 'changed' : 'repeated';
}

// A client that keeps its own offsets can't tell from an offset whether it belongs to a topic that was deleted since.
// So it keeps a log mark with each one, and sends it in the field `gantryLogMark` of its pulls, or 0 if it has none yet.
// The mark is a position of the CommitLog after the topic's last deletion, and not after its next one. Unlike a time,
// a position means the same on every replica. RocketMQ ignores the field.

import type { BrokerContext } from '../broker-context.ts';
import type { PullWants } from './pull.ts';

/**
 * Returns the mark for the answer to a pull whose own mark is 0 or predates a deletion of the topic. A slave gives none,
 * because its log may have passed a deletion that it doesn't know of yet.
 */
export function newLogMark(
  { role, store }: Pick<BrokerContext, 'role' | 'store'>,
  wants: PullWants,
): number | undefined {
  if (wants.logMark < 0 || role.isSlave) return undefined;
  const deletedBelow = store.deletedBelow(wants.topic);
  return wants.logMark > deletedBelow ? undefined : Math.max(store.watermarks.confirmed, deletedBelow + 1);
}

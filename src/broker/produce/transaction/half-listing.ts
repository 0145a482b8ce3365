// Checks that the record at a physical offset really is a half message. A producer could send a message whose body
// looks like the record of a half message for any topic, and then commit the offset of that body. Such a forgery has no
// unit in the half topic's queue, so the record is looked up in that queue.

import { TRANS_HALF_TOPIC } from '../../../protocol/index.ts';
import { type MessageStore, QueueUnits } from '../../../store/index.ts';

interface Place {
  /** The default is RMQ_SYS_TRANS_HALF_TOPIC. */
  readonly topic?: string;
  readonly queueId: number;
  readonly queueOffset: number;
  readonly physicalOffset: number;
}

/** Returns whether the half message is known to have a unit in its queue, without a wait for the disk. */
export function isListed(store: MessageStore, half: Place): boolean {
  return store.positionAtOnce(half.topic ?? TRANS_HALF_TOPIC, half.queueId, half.queueOffset) === half.physicalOffset;
}

/** Works like `isListed`, but waits until the record is dispatched and its queue is read. */
export async function isListedLater(store: MessageStore, half: Place): Promise<boolean> {
  await store.whenDispatched(half.physicalOffset + 1);
  if (isListed(store, half)) return true;
  const units = new QueueUnits();
  await store.cursor().units(half.topic ?? TRANS_HALF_TOPIC, half.queueId, half.queueOffset, 1, units);
  return units.count === 1 && units.positions[0] === half.physicalOffset;
}

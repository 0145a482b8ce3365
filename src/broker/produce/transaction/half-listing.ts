// Checks that the record at a physical offset really is a half message. A producer could send a message whose body
// looks like the record of a half message for any topic, and then commit the offset of that body. Such a forgery has no
// unit in the half topic's queue, so the record is looked up in that queue.

import { TRANS_HALF_TOPIC } from '../../../protocol/index.ts';
import { type MessageStore, QueueUnits } from '../../../store/index.ts';
import { repeated } from '../../base/store-reads.ts';

interface Place {
  /** The default is RMQ_SYS_TRANS_HALF_TOPIC. */
  readonly topic?: string;
  readonly queueId: number;
  readonly queueOffset: number;
  readonly physicalOffset: number;
}

const units = new QueueUnits();
const ignore = (): void => {};

/**
 * Returns whether the half message has a unit in its queue. Returns undefined if the queue must be read from disk
 * first; `ready` runs after that.
 */
export function isListed(store: MessageStore, half: Place, ready: () => void = ignore): boolean | undefined {
  if (!store.unitsOf(half.topic ?? TRANS_HALF_TOPIC, half.queueId, half.queueOffset, 1, units, ready)) return undefined;
  return units.count === 1 && units.positions[0] === half.physicalOffset;
}

/** Works like `isListed`, but waits until the record is dispatched and its queue is read. */
export async function isListedLater(store: MessageStore, half: Place): Promise<boolean> {
  await store.whenDispatched(half.physicalOffset + 1);
  let listed: boolean | undefined;
  await repeated((ready) => {
    listed = isListed(store, half, ready);
    return listed !== undefined;
  });
  return listed === true;
}

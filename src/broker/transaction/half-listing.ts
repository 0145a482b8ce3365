// A producer can send a body that looks like a half message for any topic, and then commit its offset. Only a real
// half message is listed in the half topic's queue.

import type { Clock } from '../../common/index.ts';
import { type MessageStore, QueueUnits } from '../../store/index.ts';
import { repeated } from '../store-reads.ts';
import { TRANS_HALF_TOPIC } from '../topic/topic-names.ts';

interface Place {
  /** Default: RMQ_SYS_TRANS_HALF_TOPIC. */
  readonly topic?: string;
  readonly queueId: number;
  readonly queueOffset: number;
  readonly physicalOffset: number;
}

const DISPATCH_WAIT_MS = 10;
const DISPATCH_TRIES = 300;
const units = new QueueUnits();
const ignore = (): void => {};

/** Undefined if the queue must be read from disk first; `ready` runs after that. */
export function isListed(store: MessageStore, half: Place, ready: () => void = ignore): boolean | undefined {
  if (!store.unitsOf(half.topic ?? TRANS_HALF_TOPIC, half.queueId, half.queueOffset, 1, units, ready)) return undefined;
  return units.count === 1 && units.positions[0] === half.physicalOffset;
}

/** Also waits for dispatch. If that takes too long, the answer is false, and a later check ends the transaction. */
export async function isListedLater(store: MessageStore, clock: Clock, half: Place): Promise<boolean> {
  for (let i = 0; store.watermarks.dispatched <= half.physicalOffset && i < DISPATCH_TRIES; i++) {
    await new Promise<void>((resolve) => clock.after(DISPATCH_WAIT_MS, resolve));
  }
  let listed: boolean | undefined;
  await repeated((ready) => {
    listed = isListed(store, half, ready);
    return listed !== undefined;
  });
  return listed === true;
}

// Finds where the open half messages of a queue lie in the log.

import { type Clock, TimeSlice } from '../../../common/index.ts';
import { TRANS_HALF_TOPIC } from '../../../protocol/index.ts';
import { type MessageStore, QueueUnits } from '../../../store/index.ts';
import { selectLater } from '../../base/store-reads.ts';
import type { HalfQueue } from './half-queue.ts';

const READ_MESSAGES = 256;
const READ_BYTES = 1024 * 1024;

/** Returns the physical offset of the first open half message, or Infinity. @throws GantryError IO */
export async function firstOpenPosition(store: MessageStore, queue: HalfQueue): Promise<number> {
  const { queueId } = queue;
  const offset = queue.firstOpen(store.maxOffsetInQueue(TRANS_HALF_TOPIC, queueId));
  if (offset === undefined) return Infinity;
  const first = Math.max(offset, store.minOffsetInQueue(TRANS_HALF_TOPIC, queueId));
  const units = new QueueUnits();
  await store.cursor().units(TRANS_HALF_TOPIC, queueId, first, 1, units);
  return units.count === 1 ? units.positions[0]! : Infinity;
}

/**
 * Returns the size of the open half messages before the physical offset `end`, and the queue offset that corresponds to
 * `end`. Above `maxBytes`, both are too low.
 * @throws GantryError IO
 */
export async function openBefore(
  store: MessageStore,
  clock: Clock,
  queue: HalfQueue,
  end: number,
  maxBytes: number,
): Promise<{ bytes: number; queueEnd: number }> {
  const { queueId } = queue;
  const slice = new TimeSlice(clock);
  let bytes = 0;
  let at = queue.position;
  while (at < store.maxOffsetInQueue(TRANS_HALF_TOPIC, queueId) && bytes <= maxBytes) {
    const found = await selectLater(store, TRANS_HALF_TOPIC, queueId, at, READ_MESSAGES, READ_BYTES);
    for (let i = 0; i < found.count; i++) {
      const offset = found.queueOffsets[i]!;
      if (found.positions[i]! >= end) return { bytes, queueEnd: offset };
      if (queue.isOpen(offset)) bytes += found.sizes[i]!;
    }
    if (found.nextBeginOffset <= at) break;
    at = found.nextBeginOffset;
    if (slice.step()) await slice.next();
  }
  return { bytes, queueEnd: at };
}

// Finds out where a queue begins if the log begins at a given offset. Unlike RocketMQ's correctMinOffset, it searches
// beyond the queue's first file.

import { viewOf } from '../../common/index.ts';
import {
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  FILLER_SIZE,
  type QueueStore,
  unitOffset,
  unitSize,
} from '../derived/consume-queue/index.ts';

const FILLER_STEP_UNITS = 1024;

/** The first message of a queue at or above an offset of the log. */
export interface QueueStart {
  /** This is its queue offset, or the queue's end if there is none. */
  queueOffset: number;
  /** This is its place in the log, or -1 if there is none. */
  physicalOffset: number;
}

/** Tells whether a queue may have to begin later if the log begins at `logMinimum`. Nothing is read for this. */
export function beginsBelow(queue: ConsumeQueue, logMinimum: number): boolean {
  return queue.minOffset < queue.maxOffset && queue.minPhysicalOffset < logMinimum;
}

/**
 * Finds the first message of a queue whose record starts at or above `logMinimum`, or undefined if the queue begins
 * there already. It reads single units, without blocking.
 * @throws GantryError IO.
 */
export async function findQueueStart(
  store: QueueStore,
  queue: ConsumeQueue,
  logMinimum: number,
): Promise<QueueStart | undefined> {
  const { minOffset, maxOffset, maxPhysicalEnd } = queue;
  if (!beginsBelow(queue, logMinimum)) return undefined;
  if (maxPhysicalEnd <= logMinimum) return { queueOffset: maxOffset, physicalOffset: -1 };
  const first = await messageFrom(store, queue, minOffset, maxOffset);
  if (first.physicalOffset >= logMinimum) {
    queue.minPhysicalOffset = first.physicalOffset;
    return undefined;
  }
  // A binary search works, because physical offsets grow with the queue offset. A filler is treated like the message
  // after it. Below `low`, all messages are gone from the log; from `high` on, none is.
  let low = minOffset + 1;
  let high = maxOffset;
  let found: QueueStart = { queueOffset: maxOffset, physicalOffset: -1 };
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    const message = await messageFrom(store, queue, middle, maxOffset);
    if (message.physicalOffset >= 0 && message.physicalOffset < logMinimum) low = message.queueOffset + 1;
    else {
      high = middle;
      found = message;
    }
  }
  return found;
}

/**
 * Returns the first unit from `queueOffset` on that is no filler. If there is none before `end`, it returns `end` with
 * the physical offset -1.
 */
async function messageFrom(
  store: QueueStore,
  queue: ConsumeQueue,
  queueOffset: number,
  end: number,
): Promise<QueueStart> {
  let units = new Uint8Array(CQ_UNIT_BYTES);
  for (let at = queueOffset; at < end;) {
    const got = await store.readUnitsOnce(queue, at, Math.min(units.length / CQ_UNIT_BYTES, end - at), units);
    // Missing bytes count as expired, since only a file that is about to go can lack them.
    if (got === 0) break;
    const view = viewOf(units);
    for (let i = 0; i < got; i++) {
      if (unitSize(view, i * CQ_UNIT_BYTES) === FILLER_SIZE) continue;
      return { queueOffset: at + i, physicalOffset: unitOffset(view, i * CQ_UNIT_BYTES) };
    }
    at += got;
    // Fillers usually follow one another, so larger reads pay off from here on.
    units = new Uint8Array(FILLER_STEP_UNITS * CQ_UNIT_BYTES);
  }
  return { queueOffset: end, physicalOffset: -1 };
}

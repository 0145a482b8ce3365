// Searches a queue by store time. Times rise within each stretch of the log (time-order.ts), so each gets a binary
// search.

import type { Stretch } from '../time-order/index.ts';

/**
 * Where times are slightly out of order (a stretch with slack), at most this many messages are compared one by one.
 * After that the search stops, and its result may include a few messages outside the wanted time.
 */
const MAX_SINGLE_STEPS = 1000;

/** A queue as the search reads it. Both functions return -1 for an offset that has no message. */
export interface TimedQueue {
  readonly minOffset: number;
  readonly maxOffset: number;
  /** Returns the physical offset of a message's record. */
  placeAt(offset: number): Promise<number>;
  timeAt(offset: number): Promise<number>;
}

/** Returns the offset of the first message that was stored at `time` or later; the queue's end if there is none. */
export async function firstSince(queue: TimedQueue, stretches: readonly Stretch[], time: number): Promise<number> {
  for (const [i, { newest, slack }] of stretches.entries()) {
    if (newest < time) continue;
    const [start, end] = await offsetsOf(queue, stretches, i);
    // If a message is older than `time - slack`, all messages before it are older than `time`, and can be skipped.
    let offset = await firstReaching(queue.timeAt, start, end, time - slack);
    const limit = slack === 0 ? offset : Math.min(end, offset + MAX_SINGLE_STEPS);
    while (offset < limit && (await queue.timeAt(offset)) < time) offset++;
    if (offset < end) return offset;
  }
  return queue.maxOffset;
}

/** Returns the offset of the last message that was stored by `time`; the queue's first offset if there is none. */
export async function lastUntil(queue: TimedQueue, stretches: readonly Stretch[], time: number): Promise<number> {
  for (const [i, { oldest, slack }] of [...stretches.entries()].reverse()) {
    if (oldest > time) continue;
    const [start, end] = await offsetsOf(queue, stretches, i);
    let behind = await firstReaching(queue.timeAt, start, end, time + slack + 1);
    const limit = slack === 0 ? behind : Math.max(start, behind - MAX_SINGLE_STEPS);
    while (behind > limit && (await queue.timeAt(behind - 1)) > time) behind--;
    if (behind > start) return behind - 1;
  }
  return queue.minOffset;
}

/** Returns the queue offsets [start, end) of the messages in one stretch. */
async function offsetsOf(queue: TimedQueue, stretches: readonly Stretch[], i: number): Promise<[number, number]> {
  const { minOffset, maxOffset, placeAt } = queue;
  const next = stretches[i + 1];
  const start = i === 0 ? minOffset : await firstReaching(placeAt, minOffset, maxOffset, stretches[i]!.start);
  return [start, next === undefined ? maxOffset : await firstReaching(placeAt, start, maxOffset, next.start)];
}

/**
 * Binary search in [from, to) for the first offset with at least this value. An offset without a message takes the
 * value of the next one.
 */
async function firstReaching(
  valueAt: (offset: number) => Promise<number>,
  from: number,
  to: number,
  wanted: number,
): Promise<number> {
  let [low, high] = [from, to];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    let value = -1;
    for (let offset = middle; value < 0 && offset < high; offset++) value = await valueAt(offset);
    if (value >= 0 && value < wanted) low = middle + 1;
    else high = middle;
  }
  return low;
}

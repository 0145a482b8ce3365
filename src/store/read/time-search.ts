// Searches a queue by store time. Times rise within each stretch of the log (time-order.ts), which is searched by
// itself.

import { viewOf } from '../../common/index.ts';
import { MIN_RECORD_BYTES } from '../../message/index.ts';
import { type ConsumeQueue, CQ_UNIT_BYTES, FILLER_SIZE, unitOffset, unitSize } from '../derived/consume-queue/index.ts';
import type { LogParts } from '../derived/dispatch/index.ts';
import type { Stretch } from '../derived/time-order/index.ts';
import { STORE_TIME_HEAD_BYTES, storeTimeIn } from '../log/scan/index.ts';
import type { Steps } from '../log/segment/index.ts';
import { canBeRecord } from './record-peek.ts';
import { type Estimates, firstReaching } from './search.ts';

/**
 * Where times are slightly out of order (a stretch with slack), at most this many messages are compared one by one.
 * After that the search stops, and its result may include a few messages outside the wanted time.
 */
const MAX_SINGLE_STEPS = 1000;
/** The last probes of a search are neighbours, so this many units around a probe are read together. */
const NEAR_UNITS = 64;

/** A queue as the search reads it. Both functions return -1 for an offset that has no message. */
export interface TimedQueue {
  readonly minOffset: number;
  readonly maxOffset: number;
  /** Returns the physical offset of a message's record. */
  placeAt(offset: number): Steps<number>;
  timeAt(offset: number): Steps<number>;
}

/** Reads a plain queue for one search at a time. */
export class TimeProbe {
  readonly #parts: LogParts;
  readonly #units = new Uint8Array(NEAR_UNITS * CQ_UNIT_BYTES);
  readonly #unitView = viewOf(this.#units);
  readonly #head = new Uint8Array(STORE_TIME_HEAD_BYTES);
  readonly #headView = viewOf(this.#head);
  /** `#units` holds the queue offsets [first, end). */
  #first = 0;
  #end = 0;

  constructor(parts: LogParts) {
    this.#parts = parts;
  }

  open(queue: ConsumeQueue): TimedQueue {
    this.#end = 0;
    return {
      minOffset: queue.minOffset,
      maxOffset: queue.maxOffset,
      placeAt: (offset) => this.#placeAt(queue, offset),
      timeAt: (offset) => this.#timeAt(queue, offset),
    };
  }

  *#placeAt(queue: ConsumeQueue, offset: number): Steps<number> {
    if (!this.#has(offset)) yield* this.#fetchAround(queue, offset);
    return this.#positionOf(offset);
  }

  #has(offset: number): boolean {
    return offset >= this.#first && offset < this.#end;
  }

  *#fetchAround(queue: ConsumeQueue, offset: number): Steps {
    const { queues } = this.#parts.queueStores;
    this.#first = Math.max(queue.minOffset, offset - NEAR_UNITS / 2);
    this.#end = this.#first + (yield* queues.fetchUnits(queue, this.#first, NEAR_UNITS, this.#units));
    // A read ends where a file ends, or where the tail begins.
    if (offset >= this.#end) {
      this.#first = offset;
      this.#end = offset + (yield* queues.fetchUnits(queue, offset, NEAR_UNITS, this.#units));
    }
  }

  #positionOf(offset: number): number {
    const at = (offset - this.#first) * CQ_UNIT_BYTES;
    const size = offset < this.#end ? unitSize(this.#unitView, at) : 0;
    return size <= 0 || size === FILLER_SIZE ? -1 : unitOffset(this.#unitView, at);
  }

  *#timeAt(queue: ConsumeQueue, offset: number): Steps<number> {
    const { log } = this.#parts;
    if (!this.#has(offset)) yield* this.#fetchAround(queue, offset);
    const position = this.#positionOf(offset);
    if (!canBeRecord(log, position, MIN_RECORD_BYTES)) return -1;
    // A search makes about ten probes, so it pays to spare each the generators of a read that may wait.
    if (!log.reads.rangeAtOnce(position, STORE_TIME_HEAD_BYTES, this.#head)) {
      yield* log.reads.range(position, STORE_TIME_HEAD_BYTES, this.#head);
    }
    return storeTimeIn(this.#headView, 0);
  }
}

/** Returns the offset of the first message that was stored at `time` or later; the queue's end if there is none. */
export function* firstSince(queue: TimedQueue, stretches: readonly Stretch[], time: number): Steps<number> {
  for (const [i, { newest, slack }] of stretches.entries()) {
    if (newest < time) continue;
    const [start, end] = yield* offsetsOf(queue, stretches, i);
    // If a message is older than `time - slack`, all messages before it are older than `time`, and can be skipped.
    let offset = yield* firstReaching(queue.timeAt, start, end, time - slack, estimatesIn(stretches[i]!));
    const limit = slack === 0 ? offset : Math.min(end, offset + MAX_SINGLE_STEPS);
    while (offset < limit && (yield* queue.timeAt(offset)) < time) offset++;
    if (offset < end) return offset;
  }
  return queue.maxOffset;
}

/** Returns the offset of the last message that was stored by `time`; the queue's first offset if there is none. */
export function* lastUntil(queue: TimedQueue, stretches: readonly Stretch[], time: number): Steps<number> {
  for (const [i, { oldest, slack }] of [...stretches.entries()].reverse()) {
    if (oldest > time) continue;
    const [start, end] = yield* offsetsOf(queue, stretches, i);
    let behind = yield* firstReaching(queue.timeAt, start, end, time + slack + 1, estimatesIn(stretches[i]!));
    const limit = slack === 0 ? behind : Math.max(start, behind - MAX_SINGLE_STEPS);
    while (behind > limit && (yield* queue.timeAt(behind - 1)) > time) behind--;
    if (behind > start) return behind - 1;
  }
  return queue.minOffset;
}

/** Returns the queue offsets [start, end) of the messages in one stretch. */
function* offsetsOf(queue: TimedQueue, stretches: readonly Stretch[], i: number): Steps<[number, number]> {
  const { minOffset, maxOffset, placeAt } = queue;
  const next = stretches[i + 1];
  const start = i === 0 ? minOffset : yield* firstReaching(placeAt, minOffset, maxOffset, stretches[i]!.start);
  return [start, next === undefined ? maxOffset : yield* firstReaching(placeAt, start, maxOffset, next.start)];
}

/** In a part of the log whose order is not known yet, the search is RocketMQ's binary one. */
function estimatesIn({ oldest, newest }: Stretch): Estimates | undefined {
  return Number.isFinite(newest) ? { before: oldest - 1, after: newest + 1 } : undefined;
}

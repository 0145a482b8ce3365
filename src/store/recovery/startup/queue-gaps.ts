// Finds out which messages are lost, from the intact records around the damage. The offsets in each queue must follow
// one another, so a jump reveals the missing offsets and the part of the log that held their records. If a jump began
// before the part of the log that was read, the queue's own units show where.

import { bufferOf } from '../../../common/index.ts';
import { isCounted, type RecordView } from '../../../message/index.ts';
import { isLightQueue } from '../../../protocol/index.ts';
import { type ConsumeQueue, FILLER_SIZE, type QueueStore } from '../../derived/consume-queue/index.ts';
import type { Lost } from '../../log/scan/index.ts';
import { readUnit } from '../truncation/index.ts';

/** A wider jump does not mean lost messages: the topic was deleted and created again, or the queue was moved. */
const MAX_GAP = 1_000_000;

/**
 * A gap holds the offsets of a queue that no intact record has, and the physical offsets between which their records
 * must have been.
 */
export interface QueueGap {
  topic: string;
  queueId: number;
  /** The first and the last missing queue offset. */
  from: number;
  to: number;
  after: number;
  before: number;
}

/** A ConsumeQueue unit that points to a damaged part of the log. */
export interface LostUnit {
  start: number;
  size: number;
  topic: string;
  queueId: number;
  queueOffset: number;
}

/** The last message of a queue that has been read so far. */
interface LastSeen {
  topic: string;
  queueId: number;
  lastOffset: number;
  lastPosition: number;
}

export class GapFinder {
  readonly gaps: QueueGap[] = [];
  readonly #queues: QueueStore;
  readonly #from: number;
  /** Whether reading begins with the first record that the log ever had. */
  readonly #whole: boolean;
  readonly #lastSeen = new Map<string, LastSeen>();

  /** `from` is the physical offset at which reading begins. */
  constructor(queues: QueueStore, from: number) {
    this.#queues = queues;
    this.#from = from;
    this.#whole = from === 0;
  }

  /** Call this for each intact record, in log order. */
  pass(bytes: Uint8Array, record: RecordView): void {
    if (!isCounted(record.sysFlag)) return;
    const topic = topicOf(bytes, record);
    const { queueId, queueOffset, physicalOffset } = record;
    const key = keyOf(topic, queueId);
    let seen = this.#lastSeen.get(key);
    if (seen === undefined) {
      seen = this.#outside(topic, queueId) ?? { topic, queueId, lastOffset: queueOffset - 1, lastPosition: -1 };
      this.#lastSeen.set(key, seen);
    }
    this.#step(seen, queueOffset, physicalOffset);
  }

  #step(seen: LastSeen, queueOffset: number, position: number): void {
    const missing = queueOffset - seen.lastOffset - 1;
    if (missing > 0 && missing <= MAX_GAP) {
      this.gaps.push({
        topic: seen.topic,
        queueId: seen.queueId,
        from: seen.lastOffset + 1,
        to: queueOffset - 1,
        after: seen.lastPosition,
        before: position,
      });
    }
    seen.lastOffset = queueOffset;
    seen.lastPosition = position;
  }

  /** Whether a message with this queue offset can have begun at `start`, judging by the intact records. */
  allows(topic: string, queueId: number, queueOffset: number, start: number): boolean {
    const seen = this.#lastSeen.get(keyOf(topic, queueId)) ?? this.#outside(topic, queueId);
    if (seen === undefined) return true;
    if (start > seen.lastPosition) return queueOffset > seen.lastOffset && queueOffset <= seen.lastOffset + MAX_GAP;
    return this.gaps.some(
      (gap) =>
        gap.topic === topic &&
        gap.queueId === queueId &&
        queueOffset >= gap.from &&
        queueOffset <= gap.to &&
        start > gap.after &&
        start < gap.before,
    );
  }

  /**
   * Adds the damaged records whose queue and queue offset are still known, in log order. If one comes after the last
   * intact record of its queue, the offsets between the two become a gap.
   */
  follow(placed: ReadonlyArray<Lost & { start: number }>): void {
    for (const { start, topic, queueId, queueOffset, sysFlag } of placed) {
      if (!isCounted(sysFlag)) continue;
      const key = keyOf(topic, queueId);
      const seen = this.#lastSeen.get(key) ?? this.#outside(topic, queueId);
      if (seen === undefined || start <= seen.lastPosition || queueOffset <= seen.lastOffset) continue;
      this.#step(seen, queueOffset, start);
      this.#lastSeen.set(key, seen);
    }
  }

  /** Returns the units of all queues that point into [start, end), in log order. */
  unitsIn(start: number, end: number): LostUnit[] {
    const units: LostUnit[] = [];
    for (const queue of this.#queues.all()) {
      for (let queueOffset = this.#firstAt(queue, start); queueOffset < queue.maxOffset; queueOffset++) {
        const unit = readUnit(this.#queues, queue, queueOffset);
        if (unit === undefined) break;
        const { start: position, size } = unit;
        if (size === FILLER_SIZE) continue;
        if (position < start || position >= end) break;
        if (size <= 0 || position + size > end) continue;
        units.push({ start: position, size, topic: queue.topic, queueId: queue.queueId, queueOffset });
      }
    }
    return units.sort((a, b) => a.start - b.start || preference(a) - preference(b));
  }

  /** Returns the last known message of a queue of which no record was read. */
  #outside(topic: string, queueId: number): LastSeen | undefined {
    const nothing = { topic, queueId, lastOffset: -1, lastPosition: -1 };
    return this.#before(topic, queueId) ?? (this.#whole ? nothing : undefined);
  }

  /** Finds the last unit of a queue whose record precedes the part that is read. */
  #before(topic: string, queueId: number): LastSeen | undefined {
    const queue = this.#queues.find(topic, queueId);
    if (queue === undefined) return undefined;
    for (let queueOffset = this.#firstAt(queue, this.#from) - 1; queueOffset >= 0; queueOffset--) {
      const unit = readUnit(this.#queues, queue, queueOffset);
      if (unit === undefined) break;
      if (unit.size !== FILLER_SIZE) return { topic, queueId, lastOffset: queueOffset, lastPosition: unit.start };
    }
    return undefined;
  }

  /**
   * Finds the first queue offset whose unit points to `position` or beyond. A binary search works, because physical
   * offsets grow with the queue offset. A filler is treated like the unit after it.
   */
  #firstAt(queue: ConsumeQueue, position: number): number {
    let low = queue.firstKept;
    let high = queue.maxOffset;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      let at = middle;
      let unit = readUnit(this.#queues, queue, at);
      while (unit?.size === FILLER_SIZE && ++at < high) unit = readUnit(this.#queues, queue, at);
      if (at === high || (unit?.start ?? 0) >= position) high = middle;
      else low = at + 1;
    }
    return low;
  }
}

export function topicOf(bytes: Uint8Array, record: RecordView): string {
  return bufferOf(bytes).toString('utf8', record.topicStart, record.topicEnd);
}

export function keyOf(topic: string, queueId: number): string {
  return `${queueId}/${topic}`;
}

/** A record may be in light queues as well. The unit of its own queue comes first. */
function preference(unit: LostUnit): number {
  return isLightQueue(unit.topic) ? 1 : 0;
}

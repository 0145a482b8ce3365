// Finds out which messages are lost, from the sound records around the damage. The offsets in each queue must follow one another,
// so a jump names the missing ones and the part of the log in which they lay. If a jump began before the part of the log that was
// read, the queue's own units tell where.

import { viewOf } from '../../common/index.ts';
import { isCounted, type RecordView } from '../../message/index.ts';
import { isLightQueue } from '../../protocol/index.ts';
import {
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  FILLER_SIZE,
  type QueueStore,
  unitOffset,
  unitSize,
} from '../consume-queue/index.ts';

/** A wider jump does not mean lost messages: the topic was deleted and created again, or the queue was moved. */
const MAX_GAP = 1_000_000;

/** Ordinals of a queue that no sound record has, and the physical offsets between which their records must have been. */
export interface QueueGap {
  topic: string;
  queueId: number;
  /** First and last missing ordinal. */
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

interface Trail {
  topic: string;
  queueId: number;
  lastOrdinal: number;
  lastPosition: number;
}

export class QueueTrails {
  readonly gaps: QueueGap[] = [];
  readonly #queues: QueueStore;
  readonly #from: number;
  /** Whether reading begins with the first record that the log ever had. */
  readonly #whole: boolean;
  readonly #trails = new Map<string, Trail>();

  /** `from` is the physical offset at which reading begins. */
  constructor(queues: QueueStore, from: number) {
    this.#queues = queues;
    this.#from = from;
    this.#whole = from === 0;
  }

  /** Call this for each sound record, in log order. */
  pass(bytes: Uint8Array, record: RecordView): void {
    if (!isCounted(record.sysFlag)) return;
    const topic = topicOf(bytes, record);
    const { queueId, queueOffset, physicalOffset } = record;
    const key = keyOf(topic, queueId);
    let trail = this.#trails.get(key);
    if (trail === undefined) {
      const { ordinal, position } = this.#before(topic, queueId) ?? {
        ordinal: this.#whole ? -1 : queueOffset - 1,
        position: -1,
      };
      trail = { topic, queueId, lastOrdinal: ordinal, lastPosition: position };
      this.#trails.set(key, trail);
    }
    this.#step(trail, queueOffset, physicalOffset);
  }

  #step(trail: Trail, queueOffset: number, position: number): void {
    const missing = queueOffset - trail.lastOrdinal - 1;
    if (missing > 0 && missing <= MAX_GAP) {
      this.gaps.push({
        topic: trail.topic,
        queueId: trail.queueId,
        from: trail.lastOrdinal + 1,
        to: queueOffset - 1,
        after: trail.lastPosition,
        before: position,
      });
    }
    trail.lastOrdinal = queueOffset;
    trail.lastPosition = position;
  }

  /** Whether a message with this queue offset can have begun at `start`, judging by the sound records. */
  allows(topic: string, queueId: number, queueOffset: number, start: number): boolean {
    const trail = this.#trails.get(keyOf(topic, queueId)) ?? this.#outside(topic, queueId);
    if (trail === undefined) return true;
    if (start > trail.lastPosition)
      return queueOffset > trail.lastOrdinal && queueOffset <= trail.lastOrdinal + MAX_GAP;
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
   * Takes in what damaged records still say of themselves, in log order. Behind the last sound record of a queue, they show
   * missing messages too.
   */
  follow(
    placed: ReadonlyArray<{ start: number; topic: string; queueId: number; queueOffset: number; sysFlag: number }>,
  ): void {
    for (const { start, topic, queueId, queueOffset, sysFlag } of placed) {
      if (!isCounted(sysFlag)) continue;
      const key = keyOf(topic, queueId);
      const trail = this.#trails.get(key) ?? this.#outside(topic, queueId);
      if (trail === undefined || start <= trail.lastPosition || queueOffset <= trail.lastOrdinal) continue;
      this.#step(trail, queueOffset, start);
      this.#trails.set(key, trail);
    }
  }

  /** Units of all queues that point into [start, end), in log order. */
  unitsIn(start: number, end: number): LostUnit[] {
    const units: LostUnit[] = [];
    const bytes = new Uint8Array(CQ_UNIT_BYTES);
    const view = viewOf(bytes);
    for (const queue of this.#queues.all()) {
      for (let ordinal = this.#firstAt(queue, start); ordinal < queue.maxOffset; ordinal++) {
        if (this.#queues.readUnitsSync(queue, ordinal, 1, bytes) === 0) break;
        const size = unitSize(view, 0);
        if (size === FILLER_SIZE) continue;
        const position = unitOffset(view, 0);
        if (position < start || position >= end) break;
        if (size <= 0 || position + size > end) continue;
        units.push({ start: position, size, topic: queue.topic, queueId: queue.queueId, queueOffset: ordinal });
      }
    }
    return units.sort((a, b) => a.start - b.start || preference(a) - preference(b));
  }

  /** The trail of a queue of which no record was read. */
  #outside(topic: string, queueId: number): Trail | undefined {
    const before = this.#before(topic, queueId) ?? (this.#whole ? { ordinal: -1, position: -1 } : undefined);
    if (before === undefined) return undefined;
    return { topic, queueId, lastOrdinal: before.ordinal, lastPosition: before.position };
  }

  /** The last unit of a queue whose record lies before the part that is read. */
  #before(topic: string, queueId: number): { ordinal: number; position: number } | undefined {
    const queue = this.#queues.find(topic, queueId);
    if (queue === undefined) return undefined;
    const bytes = new Uint8Array(CQ_UNIT_BYTES);
    const view = viewOf(bytes);
    for (let ordinal = this.#firstAt(queue, this.#from) - 1; ordinal >= 0; ordinal--) {
      if (this.#queues.readUnitsSync(queue, ordinal, 1, bytes) === 0) return undefined;
      if (unitSize(view, 0) !== FILLER_SIZE) return { ordinal, position: unitOffset(view, 0) };
    }
    return undefined;
  }

  /**
   * The first ordinal whose unit points to `position` or behind. A binary search, because physical offsets grow with the ordinal.
   * A filler counts like the next unit.
   */
  #firstAt(queue: ConsumeQueue, position: number): number {
    const bytes = new Uint8Array(CQ_UNIT_BYTES);
    const view = viewOf(bytes);
    let low = queue.firstKept;
    let high = queue.maxOffset;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      let at = middle;
      while (at < high && this.#queues.readUnitsSync(queue, at, 1, bytes) > 0 && unitSize(view, 0) === FILLER_SIZE)
        at++;
      if (at === high || unitOffset(view, 0) >= position) high = middle;
      else low = at + 1;
    }
    return low;
  }
}

export function topicOf(bytes: Uint8Array, record: RecordView): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + record.topicStart, record.topicEnd - record.topicStart).toString(
    'utf8',
  );
}

export function keyOf(topic: string, queueId: number): string {
  return `${queueId}/${topic}`;
}

/** A record may be in light queues as well. The unit of its own queue comes first. */
function preference(unit: LostUnit): number {
  return isLightQueue(unit.topic) ? 1 : 0;
}

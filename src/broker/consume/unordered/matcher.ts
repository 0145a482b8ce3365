// Matches the check points of one revive queue with their acknowledgements, record by record. A check point adds its
// messages, and an acknowledgement removes them. The revive service redelivers the messages that remain when the
// invisible time is over. An acknowledgement that is read before its check point can wait here for that check point.
//
//   revive queue   . . ck1 . ack2 . . ack1 . ck2 . . scanned
//                      ^ position + 1: the first record that is still needed
//   Here ack2 came before ck2, so the position stays before ack2 until ck2 is done.
//
// A check point arrives a second before its acknowledgements, so nearly every pop's entry in this class's table lives
// long enough to reach V8's old generation. The size of the entries therefore decides how often the broker needs a
// major garbage collection. That is why arrays are created at their final length: the first `push` would reserve 17
// elements.
//
// The number of entries is limited. When the table is full, new check points are skipped. Reading continues, because
// acknowledgements make room, and later returns to the first skipped record (`resumeAt`).

import {
  ACK_TAG,
  type AckMsg,
  BATCH_ACK_TAG,
  CK_TAG,
  decodeAckMsg,
  decodeBatchAckMsg,
  decodeCheckPoint,
  mergeKey,
  offsetByIndex,
  type PopCheckPoint,
  reviveTimeOf,
} from '../../../message/index.ts';

export type PopRecord =
  | { readonly ck: PopCheckPoint }
  | { readonly ack: AckMsg; readonly offsets: readonly number[] }
  | { readonly fault: string };

/** The fields that identify a pop. An acknowledgement and its check point both have them. */
export type PopName = Omit<AckMsg, 'ackOffset'>;

/** One check point with unfinished messages. */
export interface OpenPoint {
  readonly ck: PopCheckPoint;
  /** The wall-clock time in ms at which the pop's invisible time ends. */
  readonly reviveMs: number;
  /** The position of the check point in the CommitLog. */
  readonly physicalOffset: number;
  /** The queue offsets of messages that are neither acknowledged nor revived. */
  readonly pending: number[];
}

/** The check points and acknowledgements that have the same merge key, and so belong to the same pop. */
export interface OpenEntry {
  readonly key: string;
  /** The offset in the revive queue of the first check point or acknowledgement of this pop. */
  readonly from: number;
  /** The check points of this pop. There are several only if different check points have the same merge key. */
  readonly points: OpenPoint[];
  /** The offsets of messages whose acknowledgements were read before their check point. */
  early: number[] | undefined;
  /** The wall-clock time in ms at which the latest of the `early` acknowledgements was due. */
  earlyMs: number;
}

/** A check point has at most this many messages, because RocketMQ counts them in a Java byte. */
const MAX_MESSAGES = 127;
/**
 * At most this many unfinished pops of one revive queue are held in memory, which is about ten seconds of heavy
 * traffic.
 */
const MAX_OPEN = 100_000;
/**
 * Acknowledgements can be read before their check point. At most this many such offsets are remembered for one pop. No
 * check point has that many messages.
 */
const MAX_EARLY = 256;

/** The body of a check point or acknowledgement has at most this many bytes. RocketMQ's have at most a few hundred. */
const MAX_BODY_BYTES = 64 * 1024;

/** Reads the body `bytes[start, end)` of a record for the revive topic. */
export function decodePopRecord(tag: string | undefined, bytes: Buffer, start: number, end: number): PopRecord {
  const body = end - start > MAX_BODY_BYTES ? '' : bytes.toString('utf8', start, end);
  if (tag === CK_TAG) {
    const ck = decodeCheckPoint(body);
    return ck !== undefined && makesSense(ck) ? { ck } : { fault: `it is no check point: ${body}` };
  }
  if (tag !== ACK_TAG && tag !== BATCH_ACK_TAG) return { fault: `its tag is ${tag}` };
  const batch = tag === BATCH_ACK_TAG ? decodeBatchAckMsg(body) : undefined;
  const ack = tag === BATCH_ACK_TAG ? batch : decodeAckMsg(body);
  if (ack === undefined) return { fault: `it is no acknowledgement: ${body}` };
  return { ack, offsets: batch?.ackOffsets ?? [ack.ackOffset] };
}

export class Matcher {
  readonly #brokerName: string;
  readonly #maxOpen: number;
  /** The unfinished pops by merge key, in the order of their first record in the revive queue. */
  readonly #entries = new Map<string, OpenEntry>();
  /**
   * The offset of the first record of the revive queue that was skipped because too many unfinished pops were in
   * memory. Reading must return to it later.
   */
  resumeAt: number | undefined;

  constructor(brokerName: string, maxOpen: number = MAX_OPEN) {
    this.#brokerName = brokerName;
    this.#maxOpen = maxOpen;
  }

  get size(): number {
    return this.#entries.size;
  }

  entries(): Iterable<OpenEntry> {
    return this.#entries.values();
  }

  /**
   * Returns the offset of the first record of the revive queue that is still needed, or `scanned` if no record is
   * needed.
   */
  neededFrom(scanned: number): number {
    for (const entry of this.#entries.values()) return entry.from;
    return this.resumeAt ?? scanned;
  }

  /**
   * Starts to track the messages of a check point, until they are acknowledged or revived. `offset` is the offset of
   * its record in the revive queue.
   */
  add(ck: PopCheckPoint, offset: number, physicalOffset: number): void {
    const key = this.#keyOf(ck);
    const entry = this.#entries.get(key);
    if (entry === undefined) {
      const pending = messagesOf(ck);
      if (pending.length === 0 || !this.#takes(offset)) return;
      const points = [{ ck, reviveMs: reviveTimeOf(ck), physicalOffset, pending: pending.slice() }];
      this.#entries.set(key, { key, from: offset, points, early: undefined, earlyMs: 0 });
      return;
    }
    // Ignores duplicates, which occur when skipped records are read again, or when the timer repeats deliveries.
    if (entry.points.some((other) => isSame(other.ck, ck))) return;
    const pending = messagesOf(ck).filter((message) => entry.early?.includes(message) !== true);
    entry.early = undefined;
    entry.points.push({ ck, reviveMs: reviveTimeOf(ck), physicalOffset, pending });
    this.settle(entry);
  }

  /**
   * Removes acknowledged messages from their pop. Returns false if the pop's check point has not been read yet, or is
   * already finished.
   */
  acknowledge(pop: PopName, messages: readonly number[]): boolean {
    const entry = this.#entries.get(this.#keyOf(pop));
    if (entry === undefined || entry.early !== undefined) return false;
    for (const { pending } of entry.points) {
      for (const message of messages) {
        const at = pending.indexOf(message);
        if (at >= 0) pending.splice(at, 1);
      }
    }
    this.settle(entry);
    return true;
  }

  /**
   * Keeps acknowledgements that were read before their check point, until the check point arrives. `offset` is the
   * offset of their record in the revive queue, and `dueMs` is when that record was due.
   */
  keepEarly(pop: PopName, messages: readonly number[], offset: number, dueMs: number): void {
    const key = this.#keyOf(pop);
    const entry = this.#entries.get(key);
    if (entry?.early === undefined) {
      const early = messages.slice(0, MAX_EARLY);
      if (this.#takes(offset)) this.#entries.set(key, { key, from: offset, points: [], early, earlyMs: dueMs });
      return;
    }
    for (const message of messages) {
      if (entry.early.length >= MAX_EARLY) break;
      if (!entry.early.includes(message)) entry.early.push(message);
    }
    entry.earlyMs = Math.max(entry.earlyMs, dueMs);
  }

  /** Stops tracking a pop if it has neither unfinished messages nor acknowledgements that wait for a check point. */
  settle(entry: OpenEntry): void {
    if (entry.early !== undefined) return;
    for (const { pending } of entry.points) if (pending.length > 0) return;
    this.#entries.delete(entry.key);
  }

  delete(entry: OpenEntry): void {
    this.#entries.delete(entry.key);
  }

  /** Whether fewer than half the maximum number of pops are tracked, so that skipped records can be read again. */
  get hasRoom(): boolean {
    return this.#entries.size < this.#maxOpen / 2;
  }

  /**
   * Returns the key that matches a check point with its acknowledgements. As in RocketMQ, a record without a broker
   * name refers to this broker.
   */
  #keyOf(pop: PopName): string {
    pop.brokerName ||= this.#brokerName;
    return mergeKey(pop);
  }

  #takes(offset: number): boolean {
    if (this.resumeAt === undefined && this.#entries.size < this.#maxOpen) return true;
    this.resumeAt ??= offset;
    return false;
  }
}

/**
 * Returns the queue offsets of a check point's messages, except those that its `bitMap` marks as acknowledged. RocketMQ
 * calls this PopCheckPoint#ackOffsetByIndex.
 */
export function messagesOf(ck: PopCheckPoint): number[] {
  const { bitMap, num, offsetDiffs } = ck;
  const messages: number[] = [];
  const count = offsetDiffs.length > 0 ? Math.min(num, offsetDiffs.length) : num;
  for (let i = 0; i < count; i++) {
    if (i < 32 && (bitMap & (1 << i)) !== 0) continue;
    messages.push(offsetByIndex(ck, i));
  }
  return messages;
}

function isSame(a: PopCheckPoint, b: PopCheckPoint): boolean {
  if (a.invisibleTimeMs !== b.invisibleTimeMs || a.num !== b.num || a.rePutTimes !== b.rePutTimes) return false;
  if (a.bitMap !== b.bitMap || a.offsetDiffs.length !== b.offsetDiffs.length) return false;
  return a.offsetDiffs.every((diff, i) => diff === b.offsetDiffs[i]);
}

export function makesSense(ck: PopCheckPoint): boolean {
  if (ck.num > MAX_MESSAGES || ck.queueId < 0 || ck.startOffset < 0) return false;
  return ck.offsetDiffs.every((diff) => diff >= 0 && Number.isSafeInteger(ck.startOffset + diff));
}

// The messages that an ordered pop has delivered from one queue. The group gets no further messages of that queue until
// all of them are acknowledged or visible again. RocketMQ calls this QueueLevelConsumerManager.OrderInfo.

import type { JsonObject, PrettyBean } from '../../../common/index.ts';
import {
  readBoolean,
  readInteger,
  readIntegerMap,
  readList,
  readObject,
  readText,
  toInteger,
} from '../../base/json-fields.ts';

/**
 * The possible results of an acknowledgement that doesn't move the offset. ILLEGAL: the pop did not deliver this
 * message. STALE: it belongs to an earlier pop. UNKNOWN: nothing is known about pops of this queue.
 */
export const Acknowledged = { ILLEGAL: -1, STALE: -2, UNKNOWN: -3 } as const;

/** Why a consumer changes a message's invisible time. Giving it back `unseen` undoes the attempt. */
export interface ChangeReason {
  readonly kind: 'renewal' | 'failure' | 'unseen';
  readonly lastError?: string | undefined;
}

export class OrderInfo {
  readonly popTime: number;
  /**
   * How long the messages stay invisible, in ms. If it is undefined, 0 or less, the next pop's invisible time is used.
   */
  invisibleTime: number | undefined;
  /** The queue offsets, ascending. */
  readonly offsets: readonly number[];
  /**
   * The wall-clock time in ms at which a message becomes visible again, by queue offset. Messages without an entry
   * become visible at `popTime + invisibleTime`.
   */
  readonly nextVisible: Map<number, number>;
  /**
   * How often each message was delivered before, by queue offset. Messages that are delivered for the first time have
   * no entry. The map is undefined for the first known pop of the queue.
   */
  consumed: Map<number, number> | undefined;
  lastConsumeMs: number;
  /**
   * Bit i is set if `offsets[i]` is acknowledged. A number has room for 53 bits; a pop delivers at most 32 messages.
   */
  committed: number;
  readonly attemptId: string | undefined;

  // RocketMQ lacks the following fields. The maps have queue offsets as keys, and are undefined while they are empty.
  /** Whether the consumer renews the message for as long as its handler runs. */
  isLease = false;
  errors: Map<number, string> | undefined = undefined;
  /** The attempts so far of messages that no consumer has: they failed, were given back, or are not in this pop. */
  #resting: Map<number, number> | undefined = undefined;

  constructor(
    attemptId: string | undefined,
    popTime: number,
    invisibleTime: number | undefined,
    offsets: readonly number[],
    lastConsumeMs: number,
  ) {
    this.attemptId = attemptId;
    this.popTime = popTime;
    this.invisibleTime = invisibleTime;
    this.offsets = offsets;
    this.lastConsumeMs = lastConsumeMs;
    this.nextVisible = new Map();
    this.consumed = undefined;
    this.committed = 0;
  }

  /**
   * Takes over the delivery counts of messages that the previous pop delivered too. RocketMQ calls this
   * mergeOffsetConsumedCount.
   */
  follow(before: OrderInfo): void {
    this.consumed = new Map();
    for (const offset of [...before.offsets, ...(before.#resting?.keys() ?? [])]) {
      if (offset < this.offsets[0]!) continue;
      const attempts = before.attemptsOf(offset, this.attemptId);
      if (attempts === 0) continue;
      if (this.offsets.includes(offset)) this.consumed.set(offset, attempts);
      else this.#rest(offset, attempts);
      this.#setError(offset, before.errors?.get(offset));
    }
  }

  /** Returns how many attempts a message has had. This pop is none for a client that repeats its `attemptId`. */
  attemptsOf(offset: number, attemptId?: string): number {
    const resting = this.#resting?.get(offset);
    if (resting !== undefined || !this.offsets.includes(offset)) return resting ?? 0;
    const isRepeated = attemptId !== undefined && attemptId === this.attemptId;
    return (this.consumed?.get(offset) ?? 0) + (isRepeated ? 0 : 1);
  }

  /** Returns whether the consumer has a message, and has not said how it ended. */
  isOut(offset: number): boolean {
    return this.offsets.includes(offset) && !this.#resting?.has(offset) && this.hiddenUntil(offset) !== undefined;
  }

  /** Notes why the invisible time of a message changes. */
  note(offset: number, { kind, lastError }: ChangeReason): void {
    if (kind === 'renewal' || !this.isOut(offset)) return;
    this.#rest(offset, this.attemptsOf(offset) - (kind === 'unseen' ? 1 : 0));
    if (kind === 'failure') this.#setError(offset, lastError);
  }

  #rest(offset: number, attempts: number): void {
    this.#resting = (this.#resting ?? new Map()).set(offset, attempts);
  }

  #setError(offset: number, error: string | undefined): void {
    if (error === undefined) this.errors?.delete(offset);
    else this.errors = (this.errors ?? new Map()).set(offset, error);
  }

  /**
   * Returns whether a new pop must wait for these messages. A pop with the same `attemptId` need not wait: its client
   * repeats it because the answer was lost. RocketMQ calls this needBlock.
   */
  blocks(attemptId: string | undefined, invisibleTime: number, now: number): boolean {
    if (this.attemptId !== undefined && this.attemptId === attemptId) return false;
    if (this.invisibleTime === undefined || this.invisibleTime <= 0) this.invisibleTime = invisibleTime;
    for (let i = 0; i < this.offsets.length; i++) if (!this.#isAcknowledged(i) && now < this.#visibleAt(i)) return true;
    return false;
  }

  /**
   * Returns the wall-clock time in ms at which the first message that still blocks the queue becomes visible again.
   * Returns `now` if no message blocks it, and undefined if the time is not known.
   */
  freeAt(now: number): number | undefined {
    if (this.offsets.length === 0) return undefined;
    for (let i = 0; i < this.offsets.length; i++) {
      if (this.#isAcknowledged(i)) continue;
      if (this.invisibleTime === undefined || this.invisibleTime <= 0) return undefined;
      const visibleAt = this.#visibleAt(i);
      if (now < visibleAt) return visibleAt;
    }
    return now;
  }

  /** Records an acknowledgement. Returns the offset to commit, or a value of `Acknowledged`. */
  acknowledge(offset: number, popTime: number): number {
    if (this.offsets.length === 0) return Acknowledged.ILLEGAL;
    if (popTime !== this.popTime) return Acknowledged.STALE;
    const index = this.offsets.indexOf(offset);
    if (index < 0) return Acknowledged.ILLEGAL;
    if (!this.#isAcknowledged(index)) this.committed += 2 ** index;
    for (let i = 0; i < this.offsets.length; i++) if (!this.#isAcknowledged(i)) return this.offsets[i]!;
    return this.offsets.at(-1)! + 1;
  }

  /** Returns when one of the messages becomes visible again, or undefined if it is acknowledged. */
  hiddenUntil(offset: number): number | undefined {
    const index = this.offsets.indexOf(offset);
    return this.#isAcknowledged(index) ? undefined : this.#visibleAt(index);
  }

  #isAcknowledged(index: number): boolean {
    return Math.floor(this.committed / 2 ** index) % 2 === 1;
  }

  #visibleAt(index: number): number {
    return this.nextVisible.get(this.offsets[index]!) ?? this.popTime + (this.invisibleTime ?? 0);
  }

  /** Returns the form that the file has: the first offset, then the differences from it. */
  toBean(): PrettyBean {
    const first = this.offsets[0] ?? 0;
    const { isLease, popTime } = this;
    const [errors, resting] = [textsOf(this.errors), textsOf(this.#resting)];
    return {
      a: this.attemptId,
      cm: this.committed,
      gantry: isLease || errors || resting ? { errors, isLease, popTime, resting } : undefined,
      i: this.invisibleTime,
      l: this.lastConsumeMs,
      o: this.offsets.map((offset, i) => (i === 0 ? offset : offset - first)),
      oc: this.consumed,
      ot: this.nextVisible.size > 0 ? this.nextVisible : undefined,
      popTime: this.popTime,
    };
  }

  /** @throws GantryError CONFIG_FILE if a field has the wrong type. */
  static of(json: JsonObject): OrderInfo {
    const distances = (readList(json, 'o') ?? []).map((value) => toInteger(value, 'o'));
    const first = distances[0] ?? 0;
    const info = new OrderInfo(
      readText(json, 'a'),
      readInteger(json, 'popTime') ?? 0,
      readInteger(json, 'i'),
      distances.map((distance, i) => (i === 0 ? distance : first + distance)),
      readInteger(json, 'l') ?? 0,
    );
    for (const [offset, time] of readIntegerMap(json, 'ot')) info.nextVisible.set(offset, time);
    if (readObject(json, 'oc') !== undefined) info.consumed = readIntegerMap(json, 'oc');
    info.committed = readInteger(json, 'cm') ?? 0;
    const own = readObject(json, 'gantry');
    // An earlier release preserves this field, even when it replaces the pop.
    if (own === undefined || readInteger(own, 'popTime') !== info.popTime) return info;
    info.isLease = readBoolean(own, 'isLease') ?? false;
    for (const [offset, attempts] of pairsIn(own, 'resting')) info.#rest(offset, toInteger(attempts, 'resting'));
    for (const [offset, error] of pairsIn(own, 'errors')) info.#setError(offset, error);
    return info;
  }
}

/** A map would be written with unquoted numbers as names, which Java can't skip in a field that it doesn't know. */
function textsOf(byOffset: ReadonlyMap<number, number | string> | undefined): string[] | undefined {
  return byOffset && Array.from(byOffset, ([offset, value]) => `${offset} ${value}`);
}

function pairsIn(json: JsonObject, name: string): Array<[offset: number, value: string]> {
  return (readList(json, name) ?? []).map((text) => {
    const [offset = '', ...words] = String(text).split(' ');
    return [toInteger(offset, name), words.join(' ')];
  });
}

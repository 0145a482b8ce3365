// The messages that an ordered pop has delivered from one queue. The group gets no further messages of that queue until
// all of them are acknowledged or visible again. RocketMQ calls this QueueLevelConsumerManager.OrderInfo.

import type { PrettyBean, Timer } from '../../../common/index.ts';
import type { JsonObject } from '../../../remoting/index.ts';
import {
  readBoolean,
  readInteger,
  readIntegerMap,
  readList,
  readObject,
  readText,
  toInteger,
} from '../../base/json-fields.ts';
import { type Handout, MessageState, OpenMessage } from '../popped/open-message.ts';

export class OrderInfo {
  readonly handout: Handout;
  lastConsumeMs: number;
  /** The delivered messages, by ascending offset. */
  readonly messages: readonly OpenMessage[];
  /** The timer that fires when these messages stop blocking the queue. */
  timer: Timer | undefined = undefined;
  /** Bit i is set if `messages[i]` is acknowledged. A number has room for 53 bits, and a pop has at most 32 messages. */
  #acknowledged = 0;
  /**
   * Messages that an earlier, larger pop has delivered, and that come after the messages of this pop. They are
   * remembered so that their attempts are not counted from zero at their next delivery.
   */
  readonly #left: OpenMessage[];
  /** Whether the saved form includes the delivery counts (`oc`). RocketMQ omits them for the first pop of a queue. */
  #hasCounts: boolean;

  constructor(handout: Handout, offsets: readonly number[], nowMs: number, before?: OrderInfo) {
    this.handout = handout;
    this.lastConsumeMs = nowMs;
    this.#hasCounts = before !== undefined;
    const carried = (offset: number): OpenMessage => {
      const message = new OpenMessage(offset);
      message.attempts = before?.attemptsOf(offset, handout.attemptId) ?? 0;
      message.lastError = before?.at(offset)?.lastError;
      return message;
    };
    this.messages = offsets.map(carried);
    for (const message of this.messages) message.deliver(handout);
    const earlier = before === undefined ? [] : [...before.messages, ...before.#left];
    this.#left = earlier
      .filter(({ attempts, offset }) => attempts > 0 && offset >= this.end)
      .map(({ offset }) => carried(offset));
  }

  /** The offset after the last message. */
  get end(): number {
    return (this.messages.at(-1)?.offset ?? -1) + 1;
  }

  get unfinished(): OpenMessage[] {
    return this.messages.filter((_, index) => !this.#isAcknowledged(index));
  }

  /** The wall-clock time from which no message blocks the queue. */
  get freeAtMs(): number {
    return Math.max(0, ...this.unfinished.map(({ dueMs }) => dueMs));
  }

  /** Returns whether this is a later pop than `other`, or the same pop with more acknowledgements. */
  isFurtherThan(other: OrderInfo): boolean {
    const laterMs = this.handout.popTime - other.handout.popTime;
    return laterMs === 0 ? this.unfinished.length < other.unfinished.length : laterMs > 0;
  }

  at(offset: number): OpenMessage | undefined {
    const isIt = (message: OpenMessage): boolean => message.offset === offset;
    return this.messages.find(isIt) ?? this.#left.find(isIt);
  }

  /**
   * Returns how many attempts a message has had. If a client repeats the `attemptId` of this pop, it never received the
   * answer, so this pop does not count as an attempt.
   */
  attemptsOf(offset: number, attemptId?: string): number {
    const message = this.at(offset);
    return (message?.attempts ?? 0) - (message?.isOut && this.#isRepeatedBy(attemptId) ? 1 : 0);
  }

  /**
   * Returns whether this pop still blocks a new pop. As in RocketMQ, if this pop had no invisible time, the new pop's
   * `invisibleTimeMs` is applied to it.
   */
  blocks(attemptId: string | undefined, invisibleTimeMs: number, nowMs: number): boolean {
    if (this.#isRepeatedBy(attemptId)) return false;
    const { invisibleTimeMs: ownMs, popTime } = this.handout;
    return this.unfinished.some(
      ({ dueMs }) => nowMs < (ownMs <= 0 && dueMs <= popTime ? popTime + invisibleTimeMs : dueMs),
    );
  }

  /**
   * Marks a message as acknowledged. Returns the offset that the group may now commit, or undefined if the message is
   * not part of this pop.
   */
  acknowledge(offset: number): number | undefined {
    const index = this.messages.findIndex((message) => message.offset === offset);
    if (index < 0) return undefined;
    if (!this.#isAcknowledged(index)) this.#acknowledged += 2 ** index;
    return this.messages.find((_, at) => !this.#isAcknowledged(at))?.offset ?? this.end;
  }

  #isAcknowledged(index: number): boolean {
    return Math.floor(this.#acknowledged / 2 ** index) % 2 === 1;
  }

  #isRepeatedBy(attemptId: string | undefined): boolean {
    return attemptId !== undefined && attemptId === this.handout.attemptId;
  }

  /** Returns this pop in the format of consumerOrderInfo.json (docs/formats/config-files.md). */
  toBean(): PrettyBean {
    const { attemptId, invisibleTimeMs, isLease, popTime } = this.handout;
    const { messages } = this;
    const all = [...messages, ...this.#left];
    const errors = textsOf(all, ({ lastError }) => lastError);
    const resting = textsOf(all, ({ attempts, isOut }) => (isOut ? undefined : attempts));
    const earlier = ({ attempts, state }: OpenMessage): number => attempts - (state === MessageState.WAITING ? 0 : 1);
    const repeated = messages.filter((message) => earlier(message) > 0);
    const changed = messages.filter(({ dueMs }) => dueMs !== popTime + invisibleTimeMs);
    return {
      a: attemptId,
      cm: this.#acknowledged,
      gantry: isLease || errors || resting ? { errors, isLease, popTime, resting } : undefined,
      i: invisibleTimeMs || undefined,
      l: this.lastConsumeMs,
      o: messages.map(({ offset }, i) => (i === 0 ? offset : offset - messages[0]!.offset)),
      oc: this.#hasCounts ? new Map(repeated.map((message) => [message.offset, earlier(message)])) : undefined,
      ot: changed.length > 0 ? new Map(changed.map(({ dueMs, offset }) => [offset, dueMs])) : undefined,
      popTime,
    };
  }

  /** @throws GantryError CONFIG_FILE if a field has the wrong type. */
  static of(json: JsonObject): OrderInfo {
    const distances = (readList(json, 'o') ?? []).map((value) => toInteger(value, 'o'));
    const offsets = distances.map((distance, i) => (i === 0 ? distance : distances[0]! + distance));
    const popTime = readInteger(json, 'popTime') ?? 0;
    const saved = readObject(json, 'gantry') ?? {};
    // An earlier release keeps the unknown field `gantry` even when it replaces the pop. So the field is used only if
    // its pop time matches.
    const own = readInteger(saved, 'popTime') === popTime ? saved : {};
    const isLease = readBoolean(own, 'isLease') ?? false;
    const handout = { attemptId: readText(json, 'a'), popTime, invisibleTimeMs: readInteger(json, 'i') ?? 0, isLease };
    const info = new OrderInfo(handout, offsets, readInteger(json, 'l') ?? 0);
    info.#hasCounts = readObject(json, 'oc') !== undefined;
    info.#acknowledged = readInteger(json, 'cm') ?? 0;
    const counts = readIntegerMap(json, 'oc');
    const times = readIntegerMap(json, 'ot');
    const resting = pairsIn(own, 'resting');
    const errors = pairsIn(own, 'errors');
    for (const offset of resting.keys()) if (!offsets.includes(offset)) info.#left.push(new OpenMessage(offset));
    for (const message of [...info.messages, ...info.#left]) {
      const { offset } = message;
      message.attempts += counts.get(offset) ?? 0;
      message.dueMs = times.get(offset) ?? message.dueMs;
      message.lastError = errors.get(offset);
      if (!resting.has(offset)) continue;
      const attempts = toInteger(resting.get(offset)!, 'resting');
      message.state = attempts === message.attempts ? MessageState.FAILED : MessageState.WAITING;
      message.attempts = attempts;
    }
    return info;
  }
}

/**
 * Encodes a field of each message as a list of "offset value" strings. A map would be written with unquoted numbers as
 * keys, and Java's parser can't skip those inside a field that it doesn't know.
 */
function textsOf(messages: readonly OpenMessage[], field: (message: OpenMessage) => unknown): string[] | undefined {
  const texts = messages.filter((one) => field(one) !== undefined).map((one) => `${one.offset} ${field(one)}`);
  return texts.length > 0 ? texts : undefined;
}

function pairsIn(json: JsonObject, name: string): Map<number, string> {
  const words = (readList(json, name) ?? []).map((text) => String(text).split(' '));
  return new Map(words.map(([offset = '', ...rest]) => [toInteger(offset, name), rest.join(' ')]));
}

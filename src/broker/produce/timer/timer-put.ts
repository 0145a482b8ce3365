// Redirects a message with a timer property to the timer's topic when it is stored, or refuses it. RocketMQ calls this
// HookUtils#checkIfTimerMessage and transformTimerMessage.
//
// Unlike RocketMQ, a timed message whose properties have no room for `TIMER_ENQUEUE_MS` and `TIMER_DEQUEUE_MS` is
// delivered without them.

import type { Clock, Random } from '../../../common/index.ts';
import { isCounted, PropertyName } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { type Destination, delayLevelOf } from '../../base/internal-put.ts';

const { TIMER_DELAY_SEC, TIMER_DELAY_MS, TIMER_DELIVER_MS, TIMER_DEL_UNIQKEY, TIMER_OUT_MS } = PropertyName;
const PRECISIONS = [1000, 500, 200];
/** Every other precision is a multiple of this. */
export const MIN_PRECISION = 100;
/**
 * `timerMaxDelaySec` limits only what clients ask for. The broker's own records may wait for a year. They need some
 * limit, because the timer stores a message again every two days.
 */
export const MAX_OWN_DELAY_MS: number = 366 * 86_400_000;

/** The parts of the broker that are needed to redirect a message. */
export interface TimerPutDependencies {
  readonly config: BrokerConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly timer: { pendingAt(timeMs: number): number };
}

/** Why a message is refused. */
export interface TimerRefusal {
  readonly status: PutMessageStatus;
  readonly reason: string;
}

/** Returns the length of a tick in ms. As in RocketMQ, the setting is rounded down to 100, 200, 500 or 1000. */
export function timerPrecision(config: BrokerConfig): number {
  return PRECISIONS.find((precision) => config.timerPrecisionMs >= precision) ?? MIN_PRECISION;
}

/**
 * Redirects a message with a timer property to the timer's topic. Leaves other messages unchanged, as well as those
 * that are already due. A delay level takes precedence (`applyDelayLevel`). After the put, `TimerMessageService.noted`
 * must be called.
 */
export function applyTimer(deps: TimerPutDependencies, message: Destination): TimerRefusal | undefined {
  const { properties } = message;
  if (!isCounted(message.sysFlag) || message.topic === TIMER_TOPIC) return undefined;
  if (delayLevelOf(properties) > 0 || properties.has(TIMER_OUT_MS)) return undefined;
  const property = [TIMER_DELAY_SEC, TIMER_DELAY_MS, TIMER_DELIVER_MS].find((name) => properties.has(name));
  if (property === undefined) return undefined;
  const { config, clock } = deps;
  if (!config.timerWheelEnable) return notEnabled(property);
  const text = properties.get(property)!;
  const value = /^[+-]?\d{1,19}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isNaN(value)) return illegal(`${property} is ${JSON.stringify(text.slice(0, 40))}, a number is expected`);
  const now = clock.now();
  const deliver = property === TIMER_DELAY_SEC ? now + value * 1000 : property === TIMER_DELAY_MS ? now + value : value;
  if (deliver <= now) {
    return properties.has(TIMER_DEL_UNIQKEY) ? illegal(`${property}=${text} is ${now - deliver} ms ago`) : undefined;
  }
  const out = timerSlotOf(deps, deliver, now);
  if (typeof out !== 'number') return out;
  toTimerTopic(message, out);
  return undefined;
}

/**
 * Returns the slot of the timer wheel for a message that is due at `deliver`, which must be later than `now`, or the
 * reason for a refusal.
 */
export function timerSlotOf(
  deps: TimerPutDependencies,
  deliver: number,
  now: number,
  maxMs?: number,
): number | TimerRefusal {
  const out = slotHoweverFull(deps.config, deliver, now, maxMs);
  return typeof out === 'number' ? (congested(deps, deps.timer.pendingAt(out)) ?? out) : out;
}

/**
 * Works like `timerSlotOf` for a record about a pop that the broker has accepted at `popTime`. The limits for new messages,
 * `timerMaxDelaySec` and `timerCongestNumEachSlot`, don't apply. A receipt handle comes from the client, so a pop time
 * that is itself beyond `timerMaxDelaySec` is refused.
 */
export function ownSlotOf(config: BrokerConfig, deliver: number, now: number, popTime: number): number | TimerRefusal {
  const maxMs = config.timerMaxDelaySec * 1000;
  return slotHoweverFull(config, deliver, now, popTime - now > maxMs ? maxMs : Math.max(MAX_OWN_DELAY_MS, maxMs));
}

function slotHoweverFull(
  config: BrokerConfig,
  deliver: number,
  now: number,
  maxMs: number = config.timerMaxDelaySec * 1000,
): number | TimerRefusal {
  if (!config.timerWheelEnable) return notEnabled(TIMER_DELIVER_MS);
  if (deliver - now > maxMs) {
    return illegal(`the delay is ${deliver - now} ms, and timerMaxDelaySec is ${config.timerMaxDelaySec}`);
  }
  return slotOf(deliver, timerPrecision(config));
}

/** Returns the slot of the timer wheel at whose end a message is delivered. */
export function slotOf(deliverMs: number, precisionMs: number): number {
  return deliverMs % precisionMs === 0 ? deliverMs - precisionMs : Math.floor(deliverMs / precisionMs) * precisionMs;
}

/** Redirects a message to the timer's topic, and records `out`, the time of its slot in the timer wheel. */
export function toTimerTopic(message: Destination, out: number): void {
  const { properties } = message;
  properties.set(TIMER_OUT_MS, String(out));
  properties.set(PropertyName.REAL_TOPIC, message.topic);
  properties.set(PropertyName.REAL_QID, String(message.queueId));
  message.topic = TIMER_TOPIC;
  message.queueId = 0;
}

/** Returns the key by which a cancellation names a message. RocketMQ calls this buildDeleteKey. */
export function deleteKey(config: BrokerConfig, topic: string, uniqKey: string): string {
  return config.appendTopicForTimerDeleteKey ? `${topic}+${uniqKey}` : uniqKey;
}

/**
 * Returns the keys by which a cancellation may name a message. Both forms count, because `appendTopicForTimerDeleteKey`
 * may have changed since the cancellation was stored.
 */
export function deleteKeys(topic: string, uniqKey: string): [string, string] {
  return [uniqKey, `${topic}+${uniqKey}`];
}

/**
 * Refuses some messages, chosen at random, when a slot of the timer wheel has more than timerCongestNumEachSlot
 * messages, and all messages once it has twice the limit. The formula is that of RocketMQ's isReject: between the two
 * bounds, the refused share falls as the slot fills.
 */
function congested({ config, random }: TimerPutDependencies, pending: number): TimerRefusal | undefined {
  const limit = config.timerCongestNumEachSlot;
  if (pending <= limit) return undefined;
  const refused = pending >= limit * 2 || random.int(1000) > (1000 * (pending - limit)) / (limit + 0.1);
  if (!refused) return undefined;
  return {
    status: PutMessageStatus.WHEEL_TIMER_FLOW_CONTROL,
    reason: `${pending} messages are due then, and timerCongestNumEachSlot is ${limit}`,
  };
}

function notEnabled(property: string): TimerRefusal {
  return { status: PutMessageStatus.WHEEL_TIMER_NOT_ENABLE, reason: `property ${property}; delay levels work` };
}

function illegal(reason: string): TimerRefusal {
  return { status: PutMessageStatus.WHEEL_TIMER_MSG_ILLEGAL, reason };
}

/** Returns RocketMQ's text for a refusal. */
export function timerRemark(config: BrokerConfig, status: PutMessageStatus): string {
  const limit = config.timerCongestNumEachSlot;
  switch (status) {
    case PutMessageStatus.WHEEL_TIMER_MSG_ILLEGAL:
      return (
        'timer message illegal, the delay time should not be bigger than the max delay ' +
        `${config.timerMaxDelaySec * 1000}ms; or if set del msg, the delay time should be bigger than the current time`
      );
    case PutMessageStatus.WHEEL_TIMER_FLOW_CONTROL:
      return (
        `timer message is under flow control, max num limit is ${limit * 2} or the current value is greater than ${limit} ` +
        `and less than ${limit * 2}, trigger random flow control`
      );
    default:
      return `accurate timer message is not enabled, timerWheelEnable is ${config.timerWheelEnable}`;
  }
}

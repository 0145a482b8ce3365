// Reads the INNER_ properties of a record: the light queues that it also goes to, and the queue offsets of the messages
// in an inner batch. RocketMQ does this in MultiDispatchUtils, ConsumeQueue#multiDispatchLmqQueue and
// CommitLog#setBatchSizeIfNeeded.
//
//   INNER_MULTI_DISPATCH     = %LMQ%a,%LMQ%b        names of light queues
//   INNER_MULTI_QUEUE_OFFSET = 7,0                  the record's offset in each; empty if the put had none
//   INNER_NUM, INNER_BASE    = 3, 40                the record holds the messages 40, 41 and 42
//
// Clients can set these properties. Invalid values are left out, and dispatch goes on.
//
// Names and numbers that make no sense:
//
// - a name that is no light queue's ─► gets an empty item, as in RocketMQ; dispatch counts and names it, and goes on.
//   RocketMQ's dispatch stops there for ever.
// - more or fewer offsets than names ─► no unit in any of these queues.
// - an offset that leaves a gap of more than a file ─► no unit, because no put assigns such an offset.
// - a name that is listed twice ─► one unit; RocketMQ counts twice, which leaves a hole.
// - a name with `/`, or of more than 255 bytes ─► no unit.

import { PropertyName } from '../../../message/index.ts';
import { isDeadLetterTopic, isRetryTopic, SCHEDULE_TOPIC, SYSTEM_TOPIC_PREFIX } from '../../../protocol/index.ts';
import { isLightQueue } from '../consume-queue/index.ts';

/** RocketMQ calls this MixAll.LMQ_DISPATCH_SEPARATOR. */
export const DISPATCH_SEPARATOR = ',';
const MAX_INNER_NUM = 32_767;

/** Names a light queue of a record, and the record's queue offset there, which is -1 if it has none. */
export interface FurtherPlace {
  name: string;
  queueId: number;
  /** The queue offset. The field keeps this name because it is part of the public API. */
  ordinal: number;
}

/** Returns whether records of a topic may also go to light queues. RocketMQ calls this isNeedHandleMultiDispatch. */
export function mayGoFurther(topic: string): boolean {
  return !isRetryTopic(topic) && !topic.startsWith(SYSTEM_TOPIC_PREFIX) && topic !== SCHEDULE_TOPIC;
}

/** Returns whether a put to a topic may name light queues. RocketMQ calls this MixAll#topicAllowsLMQ. */
export function mayNameLightQueues(topic: string): boolean {
  return mayGoFurther(topic) && !isDeadLetterTopic(topic);
}

/** Splits a value of INNER_MULTI_DISPATCH as Java does: empty names at the end are dropped. */
export function dispatchNames(value: string): string[] {
  const names = value.split(DISPATCH_SEPARATOR);
  while (names.length > 0 && names.at(-1) === '') names.pop();
  return names;
}

/**
 * Returns the light queues of a record, in order, or undefined if it names none. `fault` is set if the properties are
 * invalid, and says why.
 */
export function furtherPlaces(
  properties: ReadonlyMap<string, string>,
  queueId: number,
): { places: FurtherPlace[]; fault: string | undefined } | undefined {
  const dispatch = properties.get(PropertyName.INNER_MULTI_DISPATCH)?.trim() ?? '';
  const offsets = properties.get(PropertyName.INNER_MULTI_QUEUE_OFFSET) ?? '';
  // As in RocketMQ, the record names no queues if either property is blank.
  if (dispatch === '' || offsets.trim() === '') return undefined;
  const names = dispatchNames(dispatch);
  const numbers = offsets.split(DISPATCH_SEPARATOR);
  if (names.length !== numbers.length) {
    return { places: [], fault: `it names ${names.length} queues and has ${numbers.length} offsets` };
  }
  const places = names.map((name, i) => ({
    name,
    queueId: isLightQueue(name) ? 0 : queueId,
    ordinal: /^\d{1,15}$/.test(numbers[i]!) ? Number(numbers[i]) : -1,
  }));
  return { places, fault: undefined };
}

/**
 * Returns the queue offsets of the messages in a record of a batch topic. Without valid properties the record counts as
 * one message.
 */
export function innerRange(
  properties: ReadonlyMap<string, string>,
  queueOffset: number,
): { base: number; count: number; fault: string | undefined } {
  const base = properties.get(PropertyName.INNER_BASE);
  const count = properties.get(PropertyName.INNER_NUM);
  if (base === undefined || count === undefined) return { base: queueOffset, count: 1, fault: undefined };
  if (/^\d{1,15}$/.test(base) && innerCount(count) > 0) {
    return { base: Number(base), count: innerCount(count), fault: undefined };
  }
  return { base: queueOffset, count: 1, fault: `INNER_BASE is ${base}, INNER_NUM is ${count}` };
}

/** Returns the value of INNER_NUM, or -1 if it is not a valid number of messages. */
export function innerCount(value: string): number {
  const count = /^\d{1,5}$/.test(value) ? Number(value) : -1;
  return count >= 1 && count <= MAX_INNER_NUM ? count : -1;
}

// Reads and writes maps whose keys are queues. Java writes them in a form that is not valid JSON:
// {{"brokerName":"b","queueId":0,"topic":"T"}:7}.

import { attempt, isJsonObject } from '../../common/index.ts';
import { type JsonValue, parseJson } from '../../remoting/index.ts';
import { type MessageQueue, plainQueue } from './queues.ts';

function asQueue(value: JsonValue): MessageQueue | undefined {
  if (!isJsonObject(value)) return undefined;
  // As in Java, a missing number is 0.
  const { topic, brokerName, queueId = 0 } = value;
  if (typeof topic !== 'string' || typeof brokerName !== 'string' || !Number.isInteger(Number(queueId))) {
    return undefined;
  }
  return { topic, brokerName, queueId: Number(queueId) };
}

function keyQueue(key: JsonValue): MessageQueue | undefined {
  if (typeof key !== 'string') return asQueue(key);
  // Old peers may write the key as a string.
  if (!key.startsWith('{')) return undefined;
  return attempt(() => asQueue(parseJson(key)));
}

/** Reads the fields of a queue from an item of a list. `missingId` stands in for an id that the item lacks. */
export function queueIn(item: JsonValue, missingId = -1): MessageQueue {
  const topic = String(jsonField(item, 'topic') ?? '');
  const brokerName = String(jsonField(item, 'brokerName') ?? '');
  return { topic, brokerName, queueId: jsonNumber(jsonField(item, 'queueId'), missingId) };
}

/** Leaves out entries whose key is not a queue. */
export function queueEntries(value: JsonValue | undefined): Array<[MessageQueue, JsonValue]> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return [];
  const entries: Array<[MessageQueue, JsonValue]> = [];
  const pairs: Iterable<[JsonValue, JsonValue]> = value instanceof Map ? value : Object.entries(value);
  for (const [key, item] of pairs) {
    const queue = keyQueue(key);
    if (queue !== undefined) entries.push([queue, item]);
  }
  return entries;
}

/** Returns a Map that `toJson` writes in Java's form. */
export function queueMap<T>(entries: Iterable<readonly [MessageQueue, T]>): Map<MessageQueue, T> {
  return new Map(Array.from(entries, ([queue, value]) => [plainQueue(queue), value]));
}

/** Returns a field, or undefined if `value` is not an object or has no such field. */
export function jsonField(value: JsonValue, name: string): JsonValue | undefined {
  return isJsonObject(value) ? value[name] : undefined;
}

export function jsonNumber(value: JsonValue | undefined, fallback = 0): number {
  const number =
    typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint' ? Number(value) : NaN;
  return Number.isFinite(number) ? number : fallback;
}

// Reads and writes maps whose keys are queues. Java writes them in a form that is not valid JSON:
// {{"brokerName":"b","queueId":0,"topic":"T"}:7}.

import type { JsonValue } from '../../remoting/index.ts';
import { parseJson } from '../../remoting/index.ts';
import { type MessageQueue, plainQueue } from './queues.ts';

function asQueue(value: JsonValue): MessageQueue | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || value instanceof Map) return undefined;
  const { topic, brokerName, queueId } = value;
  if (typeof topic !== 'string' || typeof brokerName !== 'string' || !Number.isInteger(Number(queueId)))
    return undefined;
  return { topic, brokerName, queueId: Number(queueId) };
}

function keyQueue(key: JsonValue): MessageQueue | undefined {
  if (typeof key !== 'string') return asQueue(key);
  // Old peers may write the key as a string.
  if (!key.startsWith('{')) return undefined;
  try {
    return asQueue(parseJson(key));
  } catch {
    return undefined;
  }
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
  const map = new Map<MessageQueue, T>();
  for (const [queue, value] of entries) map.set(plainQueue(queue), value);
  return map;
}

/** Returns a field, or undefined if `value` is not an object or has no such field. */
export function jsonField(value: JsonValue, name: string): JsonValue | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || value instanceof Map) return undefined;
  return value[name];
}

export function jsonNumber(value: JsonValue | undefined, fallback = 0): number {
  const number =
    typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint' ? Number(value) : NaN;
  return Number.isFinite(number) ? number : fallback;
}

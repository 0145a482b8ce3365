// Says when two sends are the same message: their ids and their contents are equal. The id alone is not enough, because
// Java's producer keeps it when a program fills the same Message object again.

import { createHash } from 'node:crypto';
import { PropertyName } from '../../../message/index.ts';

const IDENTITY_BYTES = 20;
const NAME_END = 1;
const PAIR_END = 2;
const OF_CONTENT: readonly string[] = [
  PropertyName.TAGS,
  PropertyName.KEYS,
  PropertyName.SHARDING_KEY,
  PropertyName.LITE_TOPIC,
  PropertyName.PRIORITY,
  PropertyName.DELAY,
  PropertyName.TIMER_DELAY_SEC,
  PropertyName.TIMER_DELAY_MS,
  PropertyName.TIMER_DELIVER_MS,
];
/** A tracer gives each attempt a span of its own, and a proxy may note the address of its connection. */
const OF_ATTEMPT = ['traceparent', 'tracestate', 'b3', 'sw8', 'TRACE_CONTEXT', '__BORNHOST'];
/** The properties of B3, Jaeger, X-Ray and SkyWalking begin like this. They come from HTTP, so their case varies. */
const TRACER_PREFIXES = ['x-b3-', 'uber-trace-id', 'x-amzn-trace-id', 'sw8-'].map((one) => Buffer.from(one));
/** A broker adds or removes the other system properties. */
const IGNORED = new Set(
  [...Object.values(PropertyName).filter((name) => !OF_CONTENT.includes(name)), ...OF_ATTEMPT].map((name) =>
    hashOf(Buffer.from(name), 0, name.length, 0),
  ),
);
const numbers = new Int32Array(3);

/** A stored record has the same identity as its send, unless the broker has had to correct its delay or priority. */
export function identityOf(id: Uint8Array, body: Uint8Array, properties: Uint8Array): Uint8Array {
  numbers.fill(0)[0] = id.length;
  for (let start = 0, end = 0; start < properties.length; start = end + 1) {
    const nameEnd = properties.indexOf(NAME_END, start);
    end = properties.indexOf(PAIR_END, start);
    if (end < 0) end = properties.length;
    if (nameEnd < 0 || nameEnd + 1 >= end || IGNORED.has(hashOf(properties, start, nameEnd, 0))) continue;
    if (isOfTracer(properties, start)) continue;
    // The store reorders the properties, which changes no sum. Two sums make 64 bits.
    for (let lane = 1; lane <= 2; lane++) numbers[lane]! += hashOf(properties, start, end, lane);
  }
  return createHash('sha256').update(numbers).update(id).update(body).digest().subarray(0, IDENTITY_BYTES);
}

function isOfTracer(properties: Uint8Array, start: number): boolean {
  for (const prefix of TRACER_PREFIXES) {
    let same = 0;
    while (same < prefix.length && lowerCase(properties[start + same] ?? 0) === prefix[same]) same++;
    if (same === prefix.length) return true;
  }
  return false;
}

function lowerCase(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte;
}

function hashOf(bytes: Uint8Array, start: number, end: number, lane: number): number {
  let hash = lane;
  for (let at = start; at < end; at++) {
    hash = Math.imul(hash ^ bytes[at]!, lane === 2 ? 0x85ebca6b : 0x5bd1e995);
    hash ^= hash >>> 15;
  }
  return hash;
}

// The encoder trusts its input. From a request with a missing or mistyped field, it would write an empty, zeroed or
// unreadable record.

import { sameBytes } from '../../../common/index.ts';
import type { PutRequest } from './put.ts';

/** Returns what is wrong with the fields of a request, or undefined. */
export function requestFault(request: PutRequest): string | undefined {
  const { body, properties, queueId, topic, topicBytes } = request;
  if (typeof topic !== 'string' || !isBytes(topicBytes) || !spells(topicBytes, topic)) {
    return 'topic must be a string, and topicBytes the same name in UTF-8';
  }
  if (!isInt(queueId) || queueId < 0) return 'queueId must be a whole number, at least 0';
  if (!isRange(body, request.bodyStart, request.bodyEnd)) {
    return 'body must be a Uint8Array, and bodyStart and bodyEnd a range of it';
  }
  if (request.propertyTable === undefined && !isRange(properties, request.propertiesStart, request.propertiesEnd)) {
    return 'properties must be a Uint8Array, and propertiesStart and propertiesEnd a range of it';
  }
  if (!isHost(request.bornHost) || !isHost(request.storeHost)) {
    return 'bornHost and storeHost must each have 4 or 16 bytes of an address, and 4 of a port';
  }
  const { bornTimestamp, flag, now, preparedTransactionOffset, reconsumeTimes, sysFlag } = request;
  return Number.isFinite(flag + sysFlag + reconsumeTimes + bornTimestamp + preparedTransactionOffset + now)
    ? undefined
    : 'flag, sysFlag, reconsumeTimes, bornTimestamp, preparedTransactionOffset and now must be numbers';
}

/** This also accepts bytes from another realm, as under Jest. */
export function isBytes(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array || (ArrayBuffer.isView(value) && (value as Uint8Array).BYTES_PER_ELEMENT === 1);
}

function isInt(value: number): boolean {
  return typeof value === 'number' && (value | 0) === value;
}

/** An end of 0 for bytes that are not empty was left out. */
function isRange(bytes: Uint8Array, start: number, end: number): boolean {
  if (!isBytes(bytes) || !isInt(start) || !isInt(end)) return false;
  return start >= 0 && start <= end && end <= bytes.length && (end > 0 || bytes.length === 0);
}

function isHost(host: Uint8Array): boolean {
  return isBytes(host) && (host.length === 8 || host.length === 20);
}

function spells(bytes: Uint8Array, text: string): boolean {
  let at = 0;
  while (at < bytes.length && bytes[at]! < 0x80 && bytes[at] === text.charCodeAt(at)) at++;
  if (at === bytes.length) return at === text.length;
  const encoded = Buffer.from(text);
  return encoded.length === bytes.length && sameBytes(encoded, 0, bytes, 0, bytes.length);
}

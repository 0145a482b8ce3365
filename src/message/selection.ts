// Says which messages a search means, whether it reads a store's files or asks brokers.

import { decompressBody } from './compression.ts';
import { innerMessages, isInnerBatch } from './inner-batch.ts';
import { SysFlag } from './layout.ts';
import type { StoredMessage } from './message.ts';
import { PropertyName } from './property-names.ts';

/** A message must meet all conditions that are given. */
export interface MessageSelection {
  queue?: number;
  /** Selects the queue offsets [offset, endOffset). */
  offset?: number;
  endOffset?: number;
  /** Selects the store times [since, until). */
  since?: number;
  until?: number;
  tag?: string;
  key?: string;
  /** Either the id that the producer made, or the id made of the broker's address and the physical offset. */
  id?: string;
  /** Without a value, the property only has to exist. */
  property?: ReadonlyArray<{ name: string; value: string | undefined }>;
  body?: (body: Buffer) => boolean;
}

export type Decompress = (body: Uint8Array, sysFlag: number) => Uint8Array;

/** Returns the condition `body` for a text. @throws SyntaxError if it is no valid regular expression, but should be */
export function bodyContaining(
  text: string,
  { ignoreCase, regexp }: { ignoreCase?: boolean; regexp?: boolean } = {},
): (body: Buffer) => boolean {
  const bytes = Buffer.from(text);
  if (!regexp && !ignoreCase) return (body) => body.includes(bytes);
  const pattern = new RegExp(regexp ? text : text.replace(/[^\w\s]/g, '\\$&'), ignoreCase ? 'i' : '');
  return (body) => pattern.test(body.toString());
}

/** Returns the messages of a record as consumers get them. @throws GantryError MESSAGE if its body is damaged */
export function unpacked(stored: StoredMessage, decompress: Decompress = decompressBody): StoredMessage[] {
  if ((stored.sysFlag & (SysFlag.COMPRESSED | SysFlag.INNER_BATCH)) === 0) return [stored];
  const body = decompress(stored.body, stored.sysFlag);
  const sysFlag = stored.sysFlag & ~(SysFlag.COMPRESSED | SysFlag.COMPRESSION_MASK);
  return isInnerBatch(stored) ? innerMessages(stored, body) : [{ ...stored, body, sysFlag }];
}

/** Checks the conditions on where and when a message is stored. */
export function isInRange(
  { queueId, queueOffset, storeTimestamp }: Pick<StoredMessage, 'queueId' | 'queueOffset' | 'storeTimestamp'>,
  { queue = queueId, offset = 0, endOffset, since, until }: MessageSelection,
): boolean {
  return queueId === queue && isWithin(queueOffset, offset, endOffset) && isWithin(storeTimestamp, since, until);
}

function isWithin(value: number, from = Number.NEGATIVE_INFINITY, to = Number.POSITIVE_INFINITY): boolean {
  return value >= from && value < to;
}

/** Checks all other conditions. */
export function hasContent(message: StoredMessage, { tag, key, id, property = [], body }: MessageSelection): boolean {
  const { properties } = message;
  if (tag !== undefined && properties.get(PropertyName.TAGS) !== tag) return false;
  if (key !== undefined && !properties.get(PropertyName.KEYS)?.split(' ').includes(key)) return false;
  if (id !== undefined && id !== message.messageId && id !== message.offsetMessageId) return false;
  if (
    !property.every(({ name, value }) => (value === undefined ? properties.has(name) : properties.get(name) === value))
  ) {
    return false;
  }
  return body?.(Buffer.from(message.body)) ?? true;
}

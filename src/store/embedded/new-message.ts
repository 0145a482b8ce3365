// Checks the messages that a program gives to a `Store`, and encodes their properties.

import { GantryError, isRecord, shown } from '../../common/index.ts';
import { MAX_PROPERTIES_BYTES, PropertyName, propertiesText, RESERVED_PROPERTIES } from '../../message/index.ts';
import { isInternalTopic, isLightQueue, topicNameFault } from '../../protocol/index.ts';
import { isBytes, type MessageStoreConfig } from '../index.ts';

/** A message to append. */
export interface NewMessage {
  /** At most 127 letters, digits, `-` and `_`. A topic exists from its first message on. */
  readonly topic: string;
  /** A string is stored as UTF-8. The limit is `maxMessageSize`, by default 4 MiB. */
  readonly body: string | Uint8Array;
  /** From 0, which is the default, to 65535. */
  readonly queueId?: number | undefined;
  /** `findByKey` finds the message by each of these. A key has no spaces. */
  readonly keys?: string | readonly string[] | undefined;
  /** One tag, by which consumers can filter. */
  readonly tags?: string | undefined;
  /** Together with keys and tags, at most 32767 bytes. The names that RocketMQ uses itself are refused. */
  readonly properties?: Readonly<Record<string, string>> | undefined;
}

export const MAX_QUEUE_ID = 65_535;
const MAX_CACHED_TOPICS = 10_000;
const EMPTY = new Uint8Array(0);
const FIELDS = new Set(['topic', 'body', 'queueId', 'keys', 'tags', 'properties']);

export class MessageChecker {
  readonly #config: MessageStoreConfig;
  readonly #topics = new Map<string, Uint8Array>();

  constructor(config: MessageStoreConfig) {
    this.#config = config;
  }

  /** Returns the encoded properties. @throws GantryError MESSAGE */
  check(message: NewMessage): Uint8Array {
    if (typeof message !== 'object' || message === null) refuse('a message', message, 'an object with topic and body');
    const { body, keys, properties, queueId = 0, tags, topic } = message;
    this.bytesOf(topic);
    refuseOtherFields('a field', message, FIELDS);
    if (typeof body !== 'string' && !isBytes(body)) refuse('body', body, 'a string or a Uint8Array');
    const limit = this.#config.maxMessageSize;
    if (3 * body.length > limit && Buffer.byteLength(body) > limit) {
      refuse('the size of the body', Buffer.byteLength(body), `at most ${limit} bytes (maxMessageSize)`);
    }
    if (!Number.isInteger(queueId) || queueId < 0 || queueId > MAX_QUEUE_ID) {
      refuse('queueId', queueId, `a whole number from 0 to ${MAX_QUEUE_ID}`);
    }
    return keys === undefined && tags === undefined && properties === undefined ? EMPTY : encodeProperties(message);
  }

  bytesOf(topic: string): Uint8Array {
    const known = this.#topics.get(topic);
    if (known !== undefined) return known;
    if (typeof topic !== 'string') refuse('topic', topic, 'a string');
    if (isInternalTopic(topic) || isLightQueue(topic)) refuse('topic', topic, 'a name that brokers do not reserve');
    const fault = topicNameFault(topic);
    if (fault !== undefined) throw new GantryError('MESSAGE', fault);
    if (this.#topics.size >= MAX_CACHED_TOPICS) this.#topics.clear();
    const bytes = Buffer.from(topic);
    this.#topics.set(topic, bytes);
    return bytes;
  }
}

function encodeProperties({ keys = [], properties = {}, tags }: NewMessage): Uint8Array {
  if (!isRecord(properties)) refuse('properties', properties, 'an object of strings');
  const all = new Map<string, string>();
  for (const [name, value] of Object.entries(properties)) {
    if (RESERVED_PROPERTIES.has(name) || name.startsWith('INNER_') || name === PropertyName.LIST) {
      refuse('a property', name, 'one that RocketMQ does not use');
    }
    all.set(checkText('the name of a property', name), checkText(`the property ${name}`, value));
  }
  const list: readonly unknown[] = Array.isArray(keys) ? keys : [keys];
  for (const key of list) if (checkText('a key', key).includes(' ')) refuse('a key', key, 'without spaces');
  if (list.length > 0) all.set(PropertyName.KEYS, list.join(' '));
  if (tags !== undefined) all.set(PropertyName.TAGS, checkText('tags', tags));
  const bytes = Buffer.from(propertiesText(all));
  if (bytes.length > MAX_PROPERTIES_BYTES) {
    refuse('the size of the properties', bytes.length, `at most ${MAX_PROPERTIES_BYTES} bytes`);
  }
  return bytes;
}

/** A record separates its properties by these two characters, and cannot hold an empty one. */
function checkText(name: string, text: unknown): string {
  if (typeof text === 'string' && text !== '' && !text.includes('\u0001') && !text.includes('\u0002')) return text;
  return refuse(name, text, 'a string that is not empty, without U+0001 and U+0002');
}

export function refuseOtherFields(what: string, given: object, known: ReadonlySet<string>): void {
  for (const name in given) if (!known.has(name)) refuse(what, name, `one of ${[...known].join(', ')}`);
}

export function refuse(name: string, value: unknown, allowed: string): never {
  throw new GantryError(
    'MESSAGE',
    `${name} is ${value === undefined ? 'missing' : shown(value)}; it must be ${allowed}`,
  );
}

// Checks the messages of a program, puts them into the store, and turns the store's answers into promises.

import { type Clock, GantryError, isRecord, shown } from '../../common/index.ts';
import {
  createOffsetMessageId,
  hostField,
  MAX_PROPERTIES_BYTES,
  PropertyName,
  propertiesText,
  RESERVED_PROPERTIES,
} from '../../message/index.ts';
import { isInternalTopic, isLightQueue, topicNameFault } from '../../protocol/index.ts';
import { type AckTarget, isBytes, type MessageStore, PutMessageStatus, PutResult, trustedRequest } from '../index.ts';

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

/** Where a message was stored. */
export interface Appended {
  /** RocketMQ's offset message id, which `findById` takes. */
  readonly id: string;
  /** The position in its queue, counted from 0. */
  readonly offset: number;
  /** When it was stored, in ms since 1970. */
  readonly storeTimestamp: number;
}

export const MAX_QUEUE_ID = 65_535;
/** Appends are refused while this many bytes wait for the disk. */
const MAX_WAITING_BYTES = 256 * 1024 * 1024;
const MAX_CACHED_TOPICS = 10_000;
const SCRATCH_BYTES = 64 * 1024;
const EMPTY = new Uint8Array(0);
const HOST = hostField('127.0.0.1', 0);
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).toUpperCase().padStart(2, '0'));
const FIELDS = new Set(['topic', 'body', 'queueId', 'keys', 'tags', 'properties']);

/** Settles the promise of one call, once the store has answered for each of its messages. */
class Call<T> implements AckTarget {
  readonly promise: Promise<T>;
  readonly #value: T;
  #left: number;
  #resolve!: (value: T | Promise<T>) => void;

  constructor(value: T, messages: number) {
    this.#value = value;
    this.#left = messages;
    this.promise = new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  settle(status: PutMessageStatus, reason: string): void {
    if (status !== PutMessageStatus.PUT_OK) {
      this.fail(new GantryError('IO', `the append may or may not be stored: ${reason}`));
    } else if (--this.#left === 0) {
      this.#resolve(this.#value);
    }
  }

  fail(error: unknown): void {
    if (this.#left > 0) this.#resolve(Promise.reject(error));
    this.#left = 0;
  }
}

export class Appender {
  readonly #store: MessageStore;
  readonly #clock: Clock;
  readonly #request = trustedRequest();
  readonly #result = new PutResult();
  readonly #topics = new Map<string, Uint8Array>();
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES);
  /** Up to this end of the log, the limit of waiting bytes is known to hold. */
  #roomEnd = 0;
  /** The ids within 64 KiB of the log differ only in their last four digits. */
  #idBlock = -1;
  #idPrefix = '';

  constructor(store: MessageStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
    this.#request.bornHost = HOST;
    this.#request.storeHost = HOST;
    this.#request.plain = true;
  }

  one(message: NewMessage): Promise<Appended> {
    const properties = this.#check(message);
    this.#requireRoom();
    const call = new Call(this.#put(message, properties, 0), 1);
    this.#store.park(this.#end, 'synced', call);
    return call.promise;
  }

  many(messages: readonly NewMessage[]): Promise<Appended[]> {
    if (messages.length === 0) return Promise.resolve([]);
    const properties = Array.from(messages, (message) => this.#check(message));
    this.#requireRoom();
    const appended: Appended[] = [];
    const call = new Call(appended, messages.length);
    try {
      for (let i = 0; i < messages.length; i++) {
        appended.push(this.#put(messages[i]!, properties[i]!, i));
        this.#store.park(this.#end, 'synced', call);
      }
    } catch (error) {
      call.fail(error);
    }
    return call.promise;
  }

  get #end(): number {
    return this.#result.wroteOffset + this.#result.wroteBytes;
  }

  #requireRoom(): void {
    if (this.#end <= this.#roomEnd) return;
    const { confirmed, wrote } = this.#store.watermarks;
    this.#roomEnd = confirmed + MAX_WAITING_BYTES;
    if (wrote <= this.#roomEnd) return;
    throw new GantryError(
      'STORE_UNWRITABLE',
      `over ${MAX_WAITING_BYTES} bytes wait for the disk; await earlier appends`,
    );
  }

  /** Returns the encoded properties. @throws GantryError MESSAGE */
  #check(message: NewMessage): Uint8Array {
    if (typeof message !== 'object' || message === null) refuse('a message', message, 'an object with topic and body');
    const { body, keys, properties, queueId = 0, tags, topic } = message;
    this.#bytesOf(topic);
    for (const name in message) {
      if (name !== 'topic' && name !== 'body' && !FIELDS.has(name)) {
        refuse('a field', name, `one of ${[...FIELDS].join(', ')}`);
      }
    }
    if (typeof body !== 'string' && !isBytes(body)) refuse('body', body, 'a string or a Uint8Array');
    const limit = this.#store.config.maxMessageSize;
    if (3 * body.length > limit && Buffer.byteLength(body) > limit) {
      refuse('the size of the body', Buffer.byteLength(body), `at most ${limit} bytes (maxMessageSize)`);
    }
    if (!Number.isInteger(queueId) || queueId < 0 || queueId > MAX_QUEUE_ID) {
      refuse('queueId', queueId, `a whole number from 0 to ${MAX_QUEUE_ID}`);
    }
    return keys === undefined && tags === undefined && properties === undefined ? EMPTY : encodeProperties(message);
  }

  #bytesOf(topic: string): Uint8Array {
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

  #put({ body, queueId = 0, topic }: NewMessage, properties: Uint8Array, earlier: number): Appended {
    const request = this.#request;
    const result = this.#result;
    if (topic !== request.topic) request.topicBytes = this.#bytesOf(topic);
    request.topic = topic;
    request.queueId = queueId;
    if (typeof body === 'string' && 3 * body.length <= SCRATCH_BYTES) {
      request.body = this.#scratch;
      request.bodyEnd = this.#scratch.write(body);
    } else {
      request.body = typeof body === 'string' ? Buffer.from(body) : body;
      request.bodyEnd = request.body.length;
    }
    request.properties = properties;
    request.propertiesEnd = properties.length;
    request.now = this.#clock.now();
    request.bornTimestamp = request.now;
    this.#store.put(request, result);
    if (result.status !== PutMessageStatus.PUT_OK) throw refusalOf(result, earlier);
    return { id: this.#idOf(result.wroteOffset), offset: result.queueOffset, storeTimestamp: result.storeTimestamp };
  }

  #idOf(position: number): string {
    const block = Math.floor(position / 0x1_0000);
    if (block !== this.#idBlock) this.#idPrefix = createOffsetMessageId(HOST, position).slice(0, -4);
    this.#idBlock = block;
    return this.#idPrefix + HEX[(position >>> 8) & 0xff] + HEX[position & 0xff];
  }
}

function refusalOf({ reason, status }: PutResult, earlier: number): GantryError {
  if (earlier > 0) return new GantryError('IO', `only the first ${earlier} of the messages may be stored: ${reason}`);
  const isIllegal = status === PutMessageStatus.MESSAGE_ILLEGAL || status === PutMessageStatus.PROPERTIES_SIZE_EXCEEDED;
  return new GantryError(isIllegal ? 'MESSAGE' : 'STORE_UNWRITABLE', reason);
}

function encodeProperties({ keys = [], properties = {}, tags }: NewMessage): Uint8Array {
  if (!isRecord(properties)) refuse('properties', properties, 'an object of strings');
  const all = new Map<string, string>();
  for (const [name, value] of Object.entries(properties)) {
    if (RESERVED_PROPERTIES.has(name) || name.startsWith('INNER_')) {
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

function refuse(name: string, value: unknown, allowed: string): never {
  throw new GantryError(
    'MESSAGE',
    `${name} is ${value === undefined ? 'missing' : shown(value)}; it must be ${allowed}`,
  );
}

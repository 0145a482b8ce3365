// Turns anything that a program may hand to `send` into a plain Message, or says what is wrong with it.

import { types } from 'node:util';
import {
  checkFields,
  errorText,
  GantryError,
  is,
  isRecord,
  type Rule,
  type Rules,
  setOwn,
  shown,
  type Warn,
} from '../../common/index.ts';
import { decompressBody, isSystemProperty, PropertyName } from '../../message/index.ts';
import type { Message } from './message-types.ts';
import { activeTraceContext } from './trace-context.ts';

/**
 * Holds the fields of a message to send, without its topic. Exactly one of `body`, `json` and `bodyBase64` is needed.
 */
export interface MessageContent extends Partial<Omit<Message, 'topic' | 'tags' | 'properties' | 'deliverAt'>> {
  /** A value to send as JSON text. `ReceivedMessage.json` reads it. */
  json?: unknown;
  /** The body in Base64, as `JSON.stringify` writes a received message whose body is not text. */
  bodyBase64?: string;
  /** A message has at most one tag. Consumers can filter by it. */
  tags?: string | undefined;
  /**
   * The application's own properties. Names that RocketMQ reserves are refused. The properties of a received message
   * may be given; those that RocketMQ added in transit are left out.
   */
  properties?: Readonly<Record<string, string>> | ReadonlyMap<string, string>;
  /**
   * Delivers the message at this time, given as a Date or in ms since the Unix epoch. It needs a RocketMQ 5 broker with
   * a timer.
   */
  deliverAt?: number | Date;
  /** The official gRPC client's name for `tags`. */
  tag?: string;
  /** The official gRPC client's name for `delayMs`. */
  delay?: number;
  /** The official gRPC client's name for `deliverAt`. */
  deliveryTimestamp?: number | Date;
  /** The official gRPC client's name for `shardingKey`. */
  messageGroup?: string;
}

/**
 * A producer can send a Message, one with `json` instead of a body, or a received message, even after JSON.stringify
 * and JSON.parse.
 */
export interface OutgoingMessage extends MessageContent {
  /** The topic to send the message to. */
  topic: string;
}

const INT_MAX = 0x7fff_ffff;
const BYTE = is.whole(0, 255);
const TIME: Rule = is.either(is.number(), { allowed: 'a Date', passes: types.isDate });
const TAG: Rule = {
  ...is.text,
  correct: (value) => (is.listOf(is.text).passes(value) && (value as string[]).length <= 1 ? String(value) : value),
};

/** Returns the text of a value that has one of its own, such as a number, a Buffer or a database's id object. */
function textOf(value: unknown): string | undefined {
  if (typeof value === 'symbol' || typeof value === 'function' || value === null || value === undefined) {
    return undefined;
  }
  if (Array.isArray(value)) return value.every((item) => textOf(item) !== undefined) ? String(value) : undefined;
  const text = typeof value.toString === 'function' ? String(value) : undefined;
  return typeof value === 'object' && text?.startsWith('[object ') ? undefined : text;
}

const RULES: Rules<OutgoingMessage> = {
  topic: is.required(is.text),
  body: {
    allowed: 'a string or a Uint8Array (to send an object, give it as json instead of body)',
    passes: (value) => typeof value === 'string' || types.isUint8Array(value),
    correct: (value) =>
      is.listOf(BYTE).passes(value) || types.isInt8Array(value) || types.isUint8ClampedArray(value)
        ? Uint8Array.from(value as number[])
        : value,
  },
  json: is.anything,
  bodyBase64: {
    allowed: 'a string in Base64',
    passes: (value) => typeof value === 'string' && !/[^\w+/=-]/.test(value),
  },
  tags: TAG,
  tag: TAG,
  keys: {
    ...is.either(is.text, is.listOf(is.text)),
    correct: (value) =>
      Array.isArray(value)
        ? value.filter((key) => key || key === 0 || key === 0n).map((key) => textOf(key) ?? key)
        : value,
  },
  properties: {
    allowed: 'an object or a Map of strings',
    passes: (value) => (isRecord(value) && !(Symbol.iterator in value)) || types.isMap(value),
    // Object.entries finds nothing in a Headers or URLSearchParams object, so those are turned into a Map.
    correct: (value) =>
      (isRecord(value) && typeof value['entries'] === 'function') || (Array.isArray(value) && value.length === 0)
        ? new Map(value as never)
        : value,
    mayBeUnset: true,
  },
  flag: is.orUnset(is.whole(-INT_MAX - 1, INT_MAX)),
  delayLevel: is.whole(0),
  delayMs: is.whole(0),
  delay: is.whole(0),
  delaySeconds: is.whole(0),
  deliverAt: TIME,
  deliveryTimestamp: TIME,
  shardingKey: is.text,
  deduplicationId: is.text,
  messageGroup: {
    allowed: 'a string that is not empty',
    passes: (value) => is.text.passes(value) && value !== '',
    mayBeUnset: true,
  },
  priority: is.whole(0, INT_MAX),
  waitStoreMsgOK: is.boolean,
};

/** Pairs the official gRPC client's names with ours. */
const OTHER_NAMES = [
  ['tag', 'tags'],
  ['delay', 'delayMs'],
  ['deliveryTimestamp', 'deliverAt'],
  ['messageGroup', 'shardingKey'],
] as const;
const CONVERTED_FIELDS: ReadonlySet<string> = new Set([
  'topic',
  'body',
  'json',
  'bodyBase64',
  'properties',
  'deliverAt',
]);

/**
 * These fields of a received message, or of its JSON, describe its delivery, so they are dropped when it is sent again.
 */
const RECEIVED_FIELDS: ReadonlySet<string> = new Set(
  (
    'queue queueOffset physicalOffset msgId offsetMsgId sysFlag bornTimestamp bornHost storeTimestamp storeHost storeSize ' +
    'storedBody reconsumeTimes receiptHandle visibleAt'
  ).split(' '),
);

/**
 * Returns a checked copy of a message, with the active trace context.
 * @throws GantryError MESSAGE
 */
export function checkMessage(given: OutgoingMessage, warn: Warn): Message {
  const isReceived = isRecord(given) && 'offsetMsgId' in given;
  const check = { what: 'the message', warn, code: 'MESSAGE' } as const;
  const fields = checkFields(isReceived ? contentOf(given) : given, RULES, check) as unknown as Record<
    string,
    unknown
  > &
    OutgoingMessage;
  for (const [theirs, ours] of OTHER_NAMES) {
    if (fields[theirs] === undefined) continue;
    if (fields[ours] !== undefined && fields[ours] !== fields[theirs]) {
      throw new GantryError('MESSAGE', `the message has different values for ${theirs} and ${ours}; give only one`);
    }
    (fields as Record<string, unknown>)[ours] = fields[theirs];
    delete fields[theirs];
  }
  // With spread syntax, V8 would give each message a hidden class of its own, which slows down all that reads it.
  const message = { topic: fields.topic, body: bodyOf(fields) } as Message & Record<string, unknown>;
  for (const name in fields) if (!CONVERTED_FIELDS.has(name)) message[name] = fields[name];
  const { properties, deliverAt } = fields;
  if (deliverAt !== undefined) message.deliverAt = Number(deliverAt);
  const trace = activeTraceContext();
  if (properties !== undefined) copyProperties(properties, isReceived, trace, message, warn);
  else if (trace !== undefined) message.properties = trace;
  return message;
}

/**
 * Returns what a queue selector gets. That is the program's own object, which the selector may look up by identity,
 * unless it is not a Message: then the selector gets a copy that has the fields of a Message too.
 */
export function messageForSelector(given: OutgoingMessage, checked: Message): Message {
  const isMessage =
    given.body !== undefined &&
    !types.isMap(given.properties) &&
    !types.isDate(given.deliverAt) &&
    (given.tag === undefined || given.tags === checked.tags) &&
    (given.messageGroup === undefined || given.shardingKey === checked.shardingKey);
  return (isMessage ? given : { ...given, ...checked }) as Message;
}

/**
 * Returns a received message without the fields of its delivery. A copy made with spread syntax lacks `body`, which is
 * a getter, so the body is then restored from `storedBody`.
 */
function contentOf(received: object): OutgoingMessage {
  const content = Object.fromEntries(Object.entries(received).filter(([name]) => !RECEIVED_FIELDS.has(name)));
  const { storedBody, sysFlag } = received as { storedBody?: unknown; sysFlag?: unknown };
  if (content['body'] === undefined && content['json'] === undefined && types.isUint8Array(storedBody)) {
    content['body'] = decompressBody(storedBody, Number(sysFlag));
  }
  return content as unknown as OutgoingMessage;
}

function bodyOf({ body, json, bodyBase64 }: MessageContent): Message['body'] {
  if (body !== undefined) {
    if (json !== undefined && json !== null) {
      throw new GantryError('MESSAGE', 'the message has both body and json; give only one');
    }
    // Copy the bytes. They are read later, and by then the program may have filled its buffer with the next message.
    return typeof body === 'string' ? body : Buffer.from(body);
  }
  if (json !== undefined) return jsonText(json);
  if (bodyBase64 !== undefined) return Buffer.from(bodyBase64, 'base64');
  throw new GantryError(
    'MESSAGE',
    'the message has no body; give a string or a Uint8Array as body, or any value as json',
  );
}

/** @throws GantryError MESSAGE */
export function jsonText(json: unknown): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(json);
    // JSON.stringify writes a Map, a Set or a promise as `{}`, which loses its content. The slower search for such
    // values is needed only if the text contains `{}`.
    if (text?.includes('{}')) JSON.stringify(json, refuseCollections);
  } catch (error) {
    throw new GantryError('MESSAGE', `json in the message cannot be written as JSON: ${errorText(error)}`, {
      cause: error,
    });
  }
  // The search above skips the value itself, which may also be a Map, a Set or a promise.
  if (text !== undefined && (text !== '{}' || isRecord(json))) return text;
  throw new GantryError('MESSAGE', `json in the message is ${shown(json)}, which JSON cannot hold`);
}

function refuseCollections(name: string, value: unknown): unknown {
  if (name === '' || !(types.isMap(value) || types.isSet(value) || types.isPromise(value))) return value;
  throw new TypeError(`${shown(name)} is ${shown(value)}, whose content would be lost`);
}

/**
 * Sets the properties of `message`. The active trace context replaces the context in a received message, but not a
 * `traceparent` that the program has set itself.
 */
function copyProperties(
  properties: NonNullable<MessageContent['properties']>,
  ofReceived: boolean,
  trace: Record<string, string> | undefined,
  message: Message,
  warn: Warn,
): void {
  const isMap = types.isMap(properties);
  const entries = isMap ? (properties as ReadonlyMap<unknown, unknown>) : new Map(Object.entries(properties));
  const isReceived = entries.has(PropertyName.UNIQ_KEY) && (isMap || ofReceived || entries.has(PropertyName.CLUSTER));
  const own: Record<string, string> = {};
  for (const [name, given] of entries) {
    const value =
      Array.isArray(given) || Buffer.isBuffer(given) || types.isStringObject(given) ? (textOf(given) ?? given) : given;
    if (!Object.is(value, given)) {
      warn(`the property ${shown(name)} is ${shown(given)}; it must be a string, and is taken as its text`);
    }
    if (typeof name !== 'string' || typeof value !== 'string') {
      throw new GantryError(
        'MESSAGE',
        `the property ${shown(name)} is ${shown(value)}; names and values must be strings`,
      );
    }
    if ((isReceived || ofReceived) && isSystemProperty(name)) {
      if (name === PropertyName.SHARDING_KEY) message.shardingKey ??= value;
    } else setOwn(own, name, value);
  }
  if (trace === undefined) message.properties = own;
  else if (isReceived || ofReceived) {
    const { tracestate, ...rest } = own;
    message.properties = { ...rest, ...trace };
  } else message.properties = 'traceparent' in own ? own : { ...trace, ...own };
}

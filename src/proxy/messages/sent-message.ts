// Converts a client's message to a remoting send. Checks and error texts follow RocketMQ's SendMessageActivity. The
// checks also keep the separator characters out of properties.

import { type Clock, indexOfByte } from '../../common/index.ts';
import {
  type MessageTypeName,
  PropertyName,
  RESERVED_PROPERTIES,
  SysFlag,
  typeBitOf,
  typeOfBits,
} from '../../message/index.ts';
import { Code, Encoding, MessageType } from '../protocol/codes.ts';
import type { SentMessage } from '../protocol/hot-requests.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import { Text } from '../protocol/text.ts';
import type { WireWriter } from '../protocol/wire-writer.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import { delayLevelOf } from './delay-levels.ts';
import { checkLiteTopic } from './names.ts';
import { msOf } from './times.ts';

const NAME_END = 0x01;
const PAIR_END = 0x02;
const SPACE = 0x20;
const BAR = 0x7c;

interface Name {
  readonly text: Text;
  readonly sign: number;
}

const named = (name: string): Name => ({ text: Text.of(name), sign: typeBitOf(name) });
const TAGS = named(PropertyName.TAGS);
const KEYS = named(PropertyName.KEYS);
const UNIQ_KEY = named(PropertyName.UNIQ_KEY);
const TRAN_MSG = named(PropertyName.TRAN_MSG);
const CHECK_IMMUNITY_TIME = named(PropertyName.CHECK_IMMUNITY_TIME);
const DELAY = named(PropertyName.DELAY);
const TIMER_DELIVER_MS = named(PropertyName.TIMER_DELIVER_MS);
const PRIORITY = named(PropertyName.PRIORITY);
const RECONSUME_TIME = named(PropertyName.RECONSUME_TIME);
const PGROUP = named(PropertyName.PGROUP);
const SHARDING_KEY = named(PropertyName.SHARDING_KEY);
const LITE_TOPIC = named(PropertyName.LITE_TOPIC);
const BORN_TIMESTAMP = named(PropertyName.BORN_TIMESTAMP);
const BORN_HOST = named('__BORNHOST');
const TRACE_CONTEXT = named('TRACE_CONTEXT');

function refuse(code: number, text: string): never {
  throw new ProxyError(code, text);
}

/** @throws ProxyError MESSAGE_BODY_EMPTY, MESSAGE_BODY_TOO_LARGE */
export function checkBody(config: ProxyConfig, { length }: Uint8Array): void {
  if (config.enableMessageBodyEmptyCheck && length === 0) {
    refuse(Code.MESSAGE_BODY_EMPTY, 'message body cannot be empty');
  }
  const max = config.maxMessageSize;
  if (max > 0 && length > max) refuse(Code.MESSAGE_BODY_TOO_LARGE, `message body cannot exceed the max ${max}`);
}

/**
 * Returns the flags of the record, which say how the body is encoded, and whether the message is a transaction's half
 * message.
 */
export function sysFlagOf({ bodyEncoding, messageType }: SentMessage): number {
  const compressed = bodyEncoding === Encoding.GZIP ? SysFlag.COMPRESSED : 0;
  const prepared = messageType === MessageType.TRANSACTION ? SysFlag.TRANSACTION_PREPARED : 0;
  return compressed | prepared;
}

/** Checks the properties of one message, and writes them in the format used in records. */
export class PropertiesWriter {
  readonly #config: ProxyConfig;
  readonly #clock: Clock;
  readonly #out: WireWriter;
  #signs = 0;

  constructor(config: ProxyConfig, clock: Clock, out: WireWriter) {
    this.#config = config;
    this.#clock = clock;
    this.#out = out;
  }

  /** The message type that the written properties imply. */
  get type(): MessageTypeName {
    return typeOfBits(this.#signs);
  }

  /** Returns the encoded properties. `remoteAddress` is the born host if the client names none. @throws ProxyError */
  write(message: SentMessage, topic: string, remoteAddress: string): Buffer {
    const start = this.#out.length;
    const { bornHost, deliveryTimestamp, messageId, priority } = message;
    if (!message.hasSystemProperties) refuse(Code.ILLEGAL_MESSAGE_ID, 'message id cannot be empty');
    const max = this.#config.maxUserPropertySize;
    if (this.#userProperties(message) + this.#tag(message.tag) + this.#keys(message.keys) > max) {
      refuse(Code.MESSAGE_PROPERTIES_TOO_LARGE, `the total size of user property is too large, max is ${max}`);
    }
    if (isBlank(messageId)) refuse(Code.ILLEGAL_MESSAGE_ID, 'message id cannot be empty');
    checkCharacters(messageId, Code.ILLEGAL_MESSAGE_ID, 'message id');
    this.#add(UNIQ_KEY, messageId);
    if (message.messageType === MessageType.TRANSACTION) this.#transaction(message);
    if (deliveryTimestamp !== null) this.#delivery(msOf(deliveryTimestamp));
    if (priority !== null) {
      if (priority < 0) refuse(Code.INTERNAL_SERVER_ERROR, 'The priority must be greater than or equal to 0');
      this.#add(PRIORITY, priority);
    }
    this.#add(RECONSUME_TIME, message.deliveryAttempt);
    // The topic's name serves as the producer group for transaction checks.
    this.#add(PGROUP, topic);
    if (message.messageGroup.length > 0) this.#messageGroup(message.messageGroup);
    if (message.liteTopic.length > 0) {
      checkLiteTopic(message.liteTopic.toString(), this.#config.maxLiteTopicSize);
      this.#add(LITE_TOPIC, message.liteTopic);
    }
    if (message.traceContext.length > 0) this.#addUnchecked(TRACE_CONTEXT, message.traceContext);
    if (isBlank(bornHost)) this.#add(BORN_HOST, remoteAddress);
    else this.#addUnchecked(BORN_HOST, bornHost);
    this.#add(BORN_TIMESTAMP, msOf(message.bornTimestamp));
    return this.#out.view(start);
  }

  /**
   * This method, `#tag` and `#keys` each write properties, and return the number of bytes that count towards
   * maxUserPropertySize.
   */
  #userProperties({ userProperties }: SentMessage): number {
    if (userProperties === undefined) return 0;
    const max = this.#config.userPropertyMaxNum;
    if (userProperties.size > max) refuse(Code.MESSAGE_PROPERTIES_TOO_LARGE, `too many user properties, max is ${max}`);
    let bytes = 0;
    for (const [key, { name, value }] of userProperties) {
      if (RESERVED_PROPERTIES.has(key)) refuse(Code.ILLEGAL_MESSAGE_PROPERTY_KEY, `property is used by system: ${key}`);
      checkCharacters(name, Code.ILLEGAL_MESSAGE_PROPERTY_KEY, 'the key of property');
      checkCharacters(value, Code.ILLEGAL_MESSAGE_PROPERTY_KEY, 'the value of property');
      this.#add({ text: name, sign: typeBitOf(key, value) }, value);
      bytes += name.length + value.length;
    }
    return bytes;
  }

  #tag(tag: Text): number {
    if (tag.length === 0) return 0;
    checkText(tag, Code.ILLEGAL_MESSAGE_TAG, 'tag');
    if (indexOfByte(tag.bytes, BAR, tag.start, tag.end) < tag.end) {
      refuse(Code.ILLEGAL_MESSAGE_TAG, "tag cannot contain '|'");
    }
    this.#add(TAGS, tag);
    return tag.length;
  }

  #keys(keys: readonly Text[]): number {
    if (keys.length === 0) return 0;
    const out = this.#out;
    let bytes = 0;
    let separator = NAME_END;
    out.putText(KEYS.text);
    for (const key of keys) {
      checkText(key, Code.ILLEGAL_MESSAGE_KEY, 'key');
      out.putByte(separator);
      out.putText(key);
      separator = SPACE;
      bytes += key.length;
    }
    out.putByte(PAIR_END);
    return bytes;
  }

  #transaction({ orphanedTransactionRecoveryDuration: recovery }: SentMessage): void {
    this.#add(TRAN_MSG, 'true');
    if (recovery === null) return;
    const max = this.#config.maxTransactionRecoverySecond;
    if (max > 0 && recovery.seconds > max) {
      refuse(Code.BAD_REQUEST, `the max transaction recovery time of message is too large, max is ${max}`);
    }
    this.#add(CHECK_IMMUNITY_TIME, recovery.seconds);
  }

  #delivery(atMs: number): void {
    const { maxDelayTimeMills: max, messageDelayLevel, useDelayLevel } = this.#config;
    const delayMs = atMs - this.#clock.now();
    if (max > 0 && delayMs > max) {
      refuse(
        Code.ILLEGAL_DELIVERY_TIME,
        `the max delay time of message is too large, max is ${max} (maxDelayTimeMills)`,
      );
    }
    if (useDelayLevel) this.#add(DELAY, delayLevelOf(messageDelayLevel, delayMs));
    this.#add(TIMER_DELIVER_MS, atMs);
  }

  #messageGroup(group: Text): void {
    const max = this.#config.maxMessageGroupSize;
    checkText(group, Code.ILLEGAL_MESSAGE_GROUP, 'message group');
    if (max > 0 && group.length >= max) refuse(Code.ILLEGAL_MESSAGE_GROUP, `message group exceed the max size ${max}`);
    this.#add(SHARDING_KEY, group);
  }

  /**
   * Adds a value that RocketMQ doesn't validate. We refuse control characters in it, since two of them separate
   * properties.
   */
  #addUnchecked(name: Name, value: Text): void {
    checkCharacters(value, Code.BAD_REQUEST, name.text);
    this.#add(name, value);
  }

  #add({ sign, text }: Name, value: Text | string | number): void {
    const out = this.#out;
    this.#signs |= sign;
    out.putText(text);
    out.putByte(NAME_END);
    if (typeof value === 'number') out.putDigits(value);
    else if (typeof value === 'string') out.putString(value);
    else out.putText(value);
    out.putByte(PAIR_END);
  }
}

function isBlank(text: Text): boolean {
  if (text.length === 0) return true;
  return !(text.isPlain && text.bytes[text.start] !== SPACE) && text.toString().trim() === '';
}

function checkText(text: Text, code: number, what: string): void {
  if (text.length > 0 && isBlank(text)) refuse(code, `${what} cannot be the char sequence of whitespace`);
  checkCharacters(text, code, what);
}

/** Refuses control characters. As in RocketMQ, these are the ISO control characters. */
function checkCharacters(text: Text, code: number, what: string | Text): void {
  if (!text.isPlain && /\p{Cc}/u.test(text.toString())) refuse(code, `${what} cannot contain control character`);
}

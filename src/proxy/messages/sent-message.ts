// Converts a client's message to a remoting send. Checks and error texts follow RocketMQ's SendMessageActivity. They
// also keep the separator characters out of properties.

import { PropertyName, SysFlag } from '../../message/index.ts';
import { Code, Encoding, MessageType } from '../protocol/codes.ts';
import type { Message, SystemProperties } from '../protocol/types.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import { ProxyError } from '../proxy-error.ts';
import { delayLevelOf } from './delay-levels.ts';
import { checkLiteTopic } from './names.ts';
import { RESERVED_PROPERTIES } from './reserved-properties.ts';
import { msOf } from './times.ts';

const BORN_HOST = '__BORNHOST';
const TRACE_CONTEXT = 'TRACE_CONTEXT';

function refuse(code: number, text: string): never {
  throw new ProxyError(code, text);
}

/** @throws ProxyError MESSAGE_BODY_EMPTY, MESSAGE_BODY_TOO_LARGE */
export function checkBody(config: ProxyConfig, { length }: Uint8Array): void {
  if (config.enableMessageBodyEmptyCheck && length === 0) {
    refuse(Code.MESSAGE_BODY_EMPTY, 'message body cannot be empty');
  }
  const most = config.maxMessageSize;
  if (most > 0 && length > most) refuse(Code.MESSAGE_BODY_TOO_LARGE, `message body cannot exceed the max ${most}`);
}

/** Flags of the record: how the body is encoded, and whether it is half of a transaction. */
export function sysFlagOf(system: SystemProperties): number {
  const compressed = system.bodyEncoding === Encoding.GZIP ? SysFlag.COMPRESSED : 0;
  const prepared = system.messageType === MessageType.TRANSACTION ? SysFlag.TRANSACTION_PREPARED : 0;
  return compressed | prepared;
}

/**
 * The properties to store. `remoteAddress` is the born host if the client names none.
 * @throws ProxyError if they are invalid
 */
export function storedProperties(
  config: ProxyConfig,
  { systemProperties, userProperties }: Message,
  topic: string,
  remoteAddress: string,
  nowMs: number,
): Map<string, string> {
  const properties = new Map<string, string>();
  const system = systemProperties ?? refuse(Code.ILLEGAL_MESSAGE_ID, 'message id cannot be empty');
  let bytes = addUserProperties(config, userProperties, properties);
  const { keys = [], tag } = system;
  if (tag) {
    checkTag(tag);
    properties.set(PropertyName.TAGS, tag);
    bytes += Buffer.byteLength(tag);
  }
  for (const key of keys) {
    checkText(key, Code.ILLEGAL_MESSAGE_KEY, 'key');
    bytes += Buffer.byteLength(key);
  }
  if (keys.length > 0) properties.set(PropertyName.KEYS, keys.join(' '));
  if (bytes > config.maxUserPropertySize) {
    const text = `the total size of user property is too large, max is ${config.maxUserPropertySize}`;
    refuse(Code.MESSAGE_PROPERTIES_TOO_LARGE, text);
  }
  const { messageId } = system;
  if (messageId.trim() === '') refuse(Code.ILLEGAL_MESSAGE_ID, 'message id cannot be empty');
  if (hasControlCharacter(messageId)) refuse(Code.ILLEGAL_MESSAGE_ID, 'message id cannot contain control character');
  properties.set(PropertyName.UNIQ_KEY, messageId);
  if (system.messageType === MessageType.TRANSACTION) addTransaction(config, system, properties);
  if (system.deliveryTimestamp) addDelivery(config, msOf(system.deliveryTimestamp), nowMs, properties);
  if (typeof system.priority === 'number') {
    if (system.priority < 0) refuse(Code.INTERNAL_SERVER_ERROR, 'The priority must be greater than or equal to 0');
    properties.set(PropertyName.PRIORITY, String(system.priority));
  }
  properties.set(PropertyName.RECONSUME_TIME, String(system.deliveryAttempt ?? 0));
  // The topic's name serves as the producer group for transaction checks.
  properties.set(PropertyName.PGROUP, topic);
  if (system.messageGroup) {
    checkMessageGroup(system.messageGroup, config.maxMessageGroupSize);
    properties.set(PropertyName.SHARDING_KEY, system.messageGroup);
  }
  if (system.liteTopic) {
    checkLiteTopic(system.liteTopic, config.maxLiteTopicSize);
    properties.set(PropertyName.LITE_TOPIC, system.liteTopic);
  }
  addPlain(properties, TRACE_CONTEXT, system.traceContext ?? '');
  addPlain(properties, BORN_HOST, system.bornHost.trim() === '' ? remoteAddress : system.bornHost);
  properties.set(PropertyName.BORN_TIMESTAMP, String(msOf(system.bornTimestamp)));
  return properties;
}

function addUserProperties(
  config: ProxyConfig,
  own: Message['userProperties'],
  properties: Map<string, string>,
): number {
  const names = Object.keys(own);
  const most = config.userPropertyMaxNum;
  if (names.length > most) refuse(Code.MESSAGE_PROPERTIES_TOO_LARGE, `too many user properties, max is ${most}`);
  let bytes = 0;
  for (const name of names) {
    const value = own[name]!;
    if (RESERVED_PROPERTIES.has(name)) refuse(Code.ILLEGAL_MESSAGE_PROPERTY_KEY, `property is used by system: ${name}`);
    for (const [what, text] of [['key', name] as const, ['value', value] as const]) {
      if (!hasControlCharacter(text)) continue;
      refuse(Code.ILLEGAL_MESSAGE_PROPERTY_KEY, `the ${what} of property cannot contain control character`);
    }
    properties.set(name, value);
    bytes += Buffer.byteLength(name) + Buffer.byteLength(value);
  }
  return bytes;
}

function addTransaction(config: ProxyConfig, system: SystemProperties, properties: Map<string, string>): void {
  properties.set(PropertyName.TRAN_MSG, 'true');
  const recovery = system.orphanedTransactionRecoveryDuration;
  if (!recovery) return;
  const most = config.maxTransactionRecoverySecond;
  if (most > 0 && recovery.seconds > most) {
    refuse(Code.BAD_REQUEST, `the max transaction recovery time of message is too large, max is ${most}`);
  }
  properties.set(PropertyName.CHECK_IMMUNITY_TIME, String(recovery.seconds));
}

function addDelivery(config: ProxyConfig, atMs: number, nowMs: number, properties: Map<string, string>): void {
  const most = config.maxDelayTimeMills;
  if (most > 0 && atMs - nowMs > most) {
    refuse(Code.ILLEGAL_DELIVERY_TIME, `the max delay time of message is too large, max is ${most}`);
  }
  if (config.useDelayLevel) {
    properties.set(PropertyName.DELAY, String(delayLevelOf(config.messageDelayLevel, atMs - nowMs)));
  }
  properties.set(PropertyName.TIMER_DELIVER_MS, String(atMs));
}

/** Adds a value that RocketMQ doesn't validate. */
function addPlain(properties: Map<string, string>, name: string, value: string): void {
  if (value === '') return;
  if (hasControlCharacter(value)) refuse(Code.BAD_REQUEST, `${name} cannot contain control character`);
  properties.set(name, value);
}

function checkTag(tag: string): void {
  checkText(tag, Code.ILLEGAL_MESSAGE_TAG, 'tag');
  if (tag.includes('|')) refuse(Code.ILLEGAL_MESSAGE_TAG, "tag cannot contain '|'");
}

function checkMessageGroup(group: string, most: number): void {
  checkText(group, Code.ILLEGAL_MESSAGE_GROUP, 'message group');
  if (most > 0 && Buffer.byteLength(group) >= most) {
    refuse(Code.ILLEGAL_MESSAGE_GROUP, `message group exceed the max size ${most}`);
  }
}

function checkText(text: string, code: number, what: string): void {
  if (text !== '' && text.trim() === '') refuse(code, `${what} cannot be the char sequence of whitespace`);
  if (hasControlCharacter(text)) refuse(code, `${what} cannot contain control character`);
}

/** RocketMQ: CharMatcher.javaIsoControl. */
export function hasControlCharacter(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x20 || (unit >= 0x7f && unit < 0xa0)) return true;
  }
  return false;
}

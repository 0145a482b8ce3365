// Stores messages that the broker itself creates: copies for retry and dead-letter topics, delayed messages, replies.
// They are rare compared with sends from clients, so they may be built from objects. The stored bytes are the same as
// if a client had sent the message.

import {
  CRC_PROPERTY_BYTES,
  hostField,
  isCounted,
  MAX_PROPERTIES_BYTES,
  PropertyName,
  propertiesTextInJavaOrder,
  type StoredMessage,
} from '../../message/index.ts';
import { SCHEDULE_TOPIC } from '../../protocol/index.ts';
import { type MessageStore, PutMessageStatus, type PutRequest, PutResult, trustedRequest } from '../../store/index.ts';

/** These properties request a delivery time. */
const TIMER_PROPERTIES = [PropertyName.TIMER_DELIVER_MS, PropertyName.TIMER_DELAY_SEC, PropertyName.TIMER_DELAY_MS];

export interface InternalMessage {
  topic: string;
  queueId: number;
  flag: number;
  sysFlag: number;
  bornTimestamp: number;
  /** The address of the client that created the message, in the form in which records store it. */
  bornHost: Uint8Array;
  reconsumeTimes: number;
  preparedTransactionOffset: number;
  body: Uint8Array;
  properties: Map<string, string>;
  /** If false, the response doesn't wait for a flush. */
  waitStoreMsgOK: boolean;
  /** Set if a client has just sent the message. The store's limits for new messages apply only then. */
  isNew?: boolean;
  /** Set if it replaces a message that has failed, also while it waits in the timer or at a delay level. */
  isRetry?: boolean;
}

/** These fields decide where a message is stored. The functions that delay a message need no others. */
export type Destination = Pick<InternalMessage, 'topic' | 'queueId' | 'sysFlag' | 'properties'>;

/**
 * Copies a stored message, to change it and store it again. Leaves out the checksum, which is valid only for the
 * original.
 */
export function copyOf(message: StoredMessage): InternalMessage {
  const properties = new Map(message.properties);
  properties.delete(PropertyName.CRC32);
  const at = message.bornHost.lastIndexOf(':');
  const ip = message.bornHost.slice(0, at).replace(/^\[|\]$/g, '');
  return {
    topic: message.topic,
    queueId: message.queueId,
    flag: message.flag,
    sysFlag: message.sysFlag,
    bornTimestamp: message.bornTimestamp,
    bornHost: hostField(ip, Number(message.bornHost.slice(at + 1))),
    reconsumeTimes: message.reconsumeTimes,
    preparedTransactionOffset: message.preparedTransactionOffset,
    body: message.body,
    properties,
    waitStoreMsgOK: true,
  };
}

/** Converts a message to a put request, without changing its topic, queue or properties. */
export function toPutRequest(message: InternalMessage, storeHost: Uint8Array): PutRequest {
  const request = trustedRequest();
  request.topic = message.topic;
  request.topicBytes = Buffer.from(message.topic, 'utf8');
  request.queueId = message.queueId;
  request.flag = message.flag;
  request.sysFlag = message.sysFlag;
  request.bornTimestamp = message.bornTimestamp;
  request.bornHost = message.bornHost;
  request.storeHost = storeHost;
  request.reconsumeTimes = message.reconsumeTimes;
  request.preparedTransactionOffset = message.preparedTransactionOffset;
  request.body = message.body;
  request.bodyEnd = message.body.length;
  request.properties = Buffer.from(propertiesTextInJavaOrder(message.properties), 'utf8');
  request.propertiesEnd = request.properties.length;
  request.waitStoreMsgOK = message.waitStoreMsgOK;
  request.isAccepted = message.isNew !== true;
  request.copyKind = message.isRetry ? 'retry' : undefined;
  return request;
}

/**
 * Redirects a message with a delay level to the schedule topic, where it waits until it is due. Messages without a
 * level and half messages stay unchanged. RocketMQ calls this HookUtils#transformDelayLevelMessage.
 */
export function applyDelayLevel(message: Destination, maxLevel: number): void {
  const wanted = delayLevelOf(message.properties);
  if (wanted <= 0 || !isCounted(message.sysFlag)) return;
  // As in RocketMQ, a delay level takes precedence over timer properties.
  for (const name of TIMER_PROPERTIES) message.properties.delete(name);
  const level = Math.min(wanted, maxLevel);
  if (level !== wanted) message.properties.set(PropertyName.DELAY, String(level));
  message.properties.set(PropertyName.REAL_TOPIC, message.topic);
  message.properties.set(PropertyName.REAL_QID, String(message.queueId));
  message.topic = SCHEDULE_TOPIC;
  message.queueId = level - 1;
}

/** Returns the delay level in the property DELAY, or 0 if it is missing or invalid. */
export function delayLevelOf(properties: ReadonlyMap<string, string>): number {
  return parseDelayLevel(properties.get(PropertyName.DELAY)) ?? 0;
}

/** Parses a delay level. Returns 0 if it is missing, undefined if it is not a Java int. */
export function parseDelayLevel(text: string | undefined): number | undefined {
  return text === undefined ? 0 : parseJavaInt(text);
}

/** Parses an integer like Java's Integer#parseInt, but only with ASCII digits. Returns undefined if it is invalid. */
export function parseJavaInt(text: string): number | undefined {
  const value = /^[+-]?\d+$/.test(text) ? Number(text) : Number.NaN;
  return (value | 0) === value ? value | 0 : undefined;
}

/**
 * Called once with the result of a put: immediately if the append was refused, otherwise when the message is
 * durable.
 */
export type PutDone = (status: PutMessageStatus, result: PutResult, reason: string) => void;

/**
 * Stores a message, and calls `done` when it is as durable as the store's settings promise. Returns the result of the
 * append.
 */
export function putInternal(
  store: MessageStore,
  message: InternalMessage,
  storeHost: Uint8Array,
  done: PutDone,
): PutResult {
  const result = new PutResult();
  const request = toPutRequest(message, storeHost);
  store.put(request, result);
  if (result.status !== PutMessageStatus.PUT_OK) {
    done(result.status, result, result.reason);
    return result;
  }
  store.whenDurable(result.wroteOffset + result.wroteBytes, request.waitStoreMsgOK, (status, reason) => {
    done(status, result, reason);
  });
  return result;
}

/** Returns how long the properties of a put may be, given that the store may append a checksum to them. */
export function maxPropertiesBytes({ config }: Pick<MessageStore, 'config'>): number {
  return MAX_PROPERTIES_BYTES - (config.enabledAppendPropCRC ? CRC_PROPERTY_BYTES : 0);
}

// From a stored message to the one that a client receives. RocketMQ: GrpcConverter.

import { hash } from 'node:crypto';
import { setOwn } from '../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../message/index.ts';
import { DigestType, Encoding, MessageType } from '../protocol/codes.ts';
import type { Message, SystemProperties, Timestamp } from '../protocol/types.ts';
import { isGzipped, plainBody } from './bodies.ts';
import { typeOf } from './message-type.ts';
import { resourceOf } from './names.ts';
import { HIDDEN_PROPERTIES, RESERVED_PROPERTIES } from './reserved-properties.ts';
import { timeOf } from './times.ts';

/** `topic` is the topic to show. For a retried message, it is the original topic. */
export function toProtocolMessage(stored: StoredMessage, topic: string): Message {
  const userProperties: Record<string, string> = {};
  for (const [name, value] of stored.properties) {
    if (RESERVED_PROPERTIES.has(name) || HIDDEN_PROPERTIES.has(name)) continue;
    setOwn(userProperties, name, value);
  }
  const isGzip = isGzipped(stored);
  const body = isGzip ? stored.body : plainBody(stored);
  const systemProperties = systemPropertiesOf(stored, body, isGzip);
  return { topic: resourceOf(topic), userProperties, systemProperties, body };
}

function systemPropertiesOf(stored: StoredMessage, body: Uint8Array, isGzip: boolean): SystemProperties {
  const { properties } = stored;
  const keys = properties.get(PropertyName.KEYS);
  const dlqTopic = properties.get(PropertyName.DLQ_ORIGIN_TOPIC);
  const dlqMessageId = properties.get(PropertyName.DLQ_ORIGIN_MESSAGE_ID);
  const isDead = dlqTopic !== undefined && dlqMessageId !== undefined;
  const priority = Number(properties.get(PropertyName.PRIORITY) ?? -1);
  return {
    tag: properties.get(PropertyName.TAGS) ?? null,
    keys: keys === undefined ? [] : keys.split(' ').filter((key) => key !== ''),
    messageId: stored.messageId,
    // Clients throw without a digest. We use MD5, because clients format the other checksums differently.
    bodyDigest: { type: DigestType.MD5, checksum: md5(body) },
    bodyEncoding: isGzip ? Encoding.GZIP : Encoding.IDENTITY,
    messageType: MessageType[typeOf(properties)],
    bornTimestamp: timeOf(stored.bornTimestamp),
    bornHost: properties.get('__BORNHOST') ?? stored.bornHost,
    storeTimestamp: timeOf(stored.storeTimestamp),
    storeHost: stored.storeHost,
    deliveryTimestamp: deliveryOf(properties),
    receiptHandle: properties.get(PropertyName.POP_CK) ?? null,
    queueId: stored.queueId,
    queueOffset: stored.queueOffset,
    deliveryAttempt: stored.reconsumeTimes + 1,
    messageGroup: properties.get(PropertyName.SHARDING_KEY) ?? null,
    traceContext: properties.get('TRACE_CONTEXT') ?? null,
    deadLetterQueue: isDead ? { topic: dlqTopic, messageId: dlqMessageId } : null,
    liteTopic: properties.get(PropertyName.LITE_TOPIC) ?? null,
    priority: priority >= 0 ? priority : null,
  };
}

function deliveryOf(properties: ReadonlyMap<string, string>): Timestamp | null {
  const ms = Number(properties.get(PropertyName.TIMER_DELIVER_MS) ?? Number.NaN);
  return Number.isSafeInteger(ms) ? timeOf(ms) : null;
}

/** Upper-case hex. */
function md5(body: Uint8Array): string {
  return hash('md5', body).toUpperCase();
}

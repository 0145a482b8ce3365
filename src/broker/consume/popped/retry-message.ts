// Builds retries. A retry is a new record of a message, in a retry topic of the group that has failed to consume it.
// `buildPopRetry` builds every retry of a popped message, whether the revive service stores that retry, or a failure with
// a long delay, retention or an operator does.

import {
  DELIVERY_PROPERTIES,
  normalTopicOf,
  PropertyName,
  popRetryTopic,
  propertiesText,
  type StoredMessage,
  setLastError,
} from '../../../message/index.ts';
import { isRetryTopic, retryTopic } from '../../../protocol/index.ts';
import { isInForce, type MessageStore } from '../../../store/index.ts';
import type { InternalMessage } from '../../base/internal-put.ts';
import { copyOf, maxPropertiesBytes, putInternal } from '../../base/internal-put.ts';
import type { RetryTopicDependencies } from './retry-topics.ts';
import { makeRetryTopic, retryQueueOf } from './retry-topics.ts';

export interface RetryDependencies extends RetryTopicDependencies {
  readonly store: MessageStore;
  readonly storeHost: Uint8Array;
}

/**
 * If a failed unordered message must wait at least this long for its next attempt, its retry is stored in the timer
 * right away, so that it does not depend on the original record. Retention also preserves a waiting ordered message for
 * this long beyond its due time.
 */
export const LONG_WAIT_MS = 3_600_000;

export const FIRST_POP_TIME = '1ST_POP_TIME';
/** A record of up to this size always has room for the properties of a retry, even if re-encoding triples its bytes. */
const MAX_SHORT_BYTES = 8192;

/** Describes the failed or timed-out delivery of a popped message, for which a retry is built. */
export interface EndedDelivery {
  readonly group: string;
  readonly popTime: number;
  /** The number of attempts that the `reconsumeTimes` of the stored message does not include yet. */
  readonly attempts: number;
  /**
   * The error that the consumer reported. If this is undefined, the retry keeps the error of an earlier attempt. An
   * empty text removes that error.
   */
  readonly lastError: string | undefined;
  /** Whether the stored `reconsumeTimes` includes a delivery that never reached a handler (unordered/late-results.ts). */
  readonly countsUnseen: boolean;
}

/**
 * Returns the retry topic for a message that was sent to the topic `origin`. Several groups may share a retry topic
 * with a V1 name (%RETRY%group_topic), where only the property ORIGIN_GROUP tells their messages apart. So a message
 * that has no room for this property goes to the V2 retry topic (%RETRY%group+topic), which belongs to a single group.
 */
export function popRetryTopicOf(
  deps: RetryDependencies,
  origin: string,
  message: StoredMessage,
  delivery: EndedDelivery,
): string {
  const hasRoom = message.storeSize <= MAX_SHORT_BYTES || retryProperties(deps, message, delivery) !== undefined;
  return popRetryTopic(origin, delivery.group, deps.config.enableRetryTopicV2 || !hasRoom);
}

/** Builds the retry of a popped message as RocketMQ's reviveRetry does. The retry topic `topic` must exist. */
export function buildPopRetry(
  deps: RetryDependencies,
  topic: string,
  message: StoredMessage,
  delivery: EndedDelivery,
): InternalMessage {
  const retry = copyOf(message);
  retry.topic = topic;
  retry.queueId = retryQueueOf(deps, topic, delivery.group, message.queueId);
  retry.bornHost = deps.storeHost;
  retry.preparedTransactionOffset = 0;
  retry.reconsumeTimes += delivery.attempts;
  if (delivery.countsUnseen && retry.reconsumeTimes > 0) retry.reconsumeTimes--;
  // If the added properties don't fit into a record, the retry is stored without them. RocketMQ fails to store it.
  const properties = retryProperties(deps, message, delivery);
  if (properties !== undefined) retry.properties = properties;
  else if (isFirstDelivery(message)) retry.properties.delete(FIRST_POP_TIME);
  return retry;
}

/**
 * The property 1ST_POP_TIME can't decide this, because a replayed dead letter or a forwarded message may still have it
 * from earlier deliveries.
 */
function isFirstDelivery({ reconsumeTimes, topic }: StoredMessage): boolean {
  return reconsumeTimes === 0 || !isRetryTopic(topic);
}

/**
 * Returns the properties of a message plus the time of its first pop, its last error and the group. Returns undefined if
 * they don't fit into a record.
 */
function retryProperties(
  deps: RetryDependencies,
  message: StoredMessage,
  { group, lastError, popTime }: EndedDelivery,
): Map<string, string> | undefined {
  const properties = new Map(message.properties);
  properties.delete(PropertyName.CRC32);
  if (isFirstDelivery(message) || !properties.has(FIRST_POP_TIME)) properties.set(FIRST_POP_TIME, String(popTime));
  if (lastError !== undefined) setLastError(properties, lastError);
  properties.set(PropertyName.ORIGIN_GROUP, group);
  return message.storeSize <= MAX_SHORT_BYTES || fitsRecord(deps, properties) ? properties : undefined;
}

/** Returns whether the properties fit into a record, and leave `spareBytes` free. */
export function fitsRecord(
  { store }: RetryDependencies,
  properties: ReadonlyMap<string, string>,
  spareBytes = 0,
): boolean {
  return Buffer.byteLength(propertiesText(properties)) + spareBytes <= maxPropertiesBytes(store);
}

/**
 * Creates the retry topic if necessary, and builds a retry that is stored outside the revive service. Such a retry need
 * not match RocketMQ's bytes, so it drops the properties of earlier deliveries and names its original topic. It may
 * wait for weeks, so it goes to the retry topic that enableRetryTopicV2 selects now, even if it was popped from the
 * retry topic with the other form of name.
 * @throws if the retry topic can't be saved or has no queue
 */
export async function popRetryOf(
  deps: RetryDependencies,
  stored: StoredMessage,
  delivery: EndedDelivery,
): Promise<InternalMessage> {
  const message = withoutEarlierDeliveries(stored);
  const origin = normalTopicOf(message.topic, delivery.group);
  const topic = popRetryTopicOf(deps, origin, message, delivery);
  await makeRetryTopic(deps, topic, delivery.group);
  expectQueue(deps, topic);
  const retry = buildPopRetry(deps, topic, message, delivery);
  const withOrigin = new Map(retry.properties).set(PropertyName.RETRY_TOPIC, origin);
  if (fitsRecord(deps, withOrigin)) retry.properties = withOrigin;
  return retry;
}

/**
 * Readdresses an existing retry to the retry topic that the group's pops or pulls read, without counting an attempt.
 * `origin` is the topic to which the message was first sent.
 * @throws if the retry topic can't be saved or has no queue
 */
export async function movedRetryOf(
  deps: RetryDependencies,
  message: StoredMessage,
  group: string,
  origin: string,
  mode: 'pop' | 'pull',
): Promise<InternalMessage> {
  const { config, topics } = deps;
  const topic = mode === 'pop' ? popRetryTopic(origin, group, config.enableRetryTopicV2) : retryTopic(group);
  if (mode === 'pop') await makeRetryTopic(deps, topic, group);
  else await topics.durable(topic);
  expectQueue(deps, topic);
  const queueId = mode === 'pop' ? retryQueueOf(deps, topic, group, message.queueId) : 0;
  const retry = { ...copyOf(withoutEarlierDeliveries(message)), topic, queueId, preparedTransactionOffset: 0 };
  retry.properties.set(PropertyName.ORIGIN_GROUP, group).set(PropertyName.RETRY_TOPIC, origin);
  return retry;
}

function withoutEarlierDeliveries(message: StoredMessage): StoredMessage {
  const properties = new Map(message.properties);
  for (const name of DELIVERY_PROPERTIES) if (name !== PropertyName.LAST_ERROR) properties.delete(name);
  return { ...message, properties };
}

function expectQueue({ topics }: RetryDependencies, topic: string): void {
  if (!topics.select(topic)?.readQueueNums) throw new Error(`${topic} has no queue`);
}

/**
 * Stores a retry, and resolves to its queue offset. A late sync or replica counts as success, because
 * the retry is in the log, and storing it again would duplicate it.
 */
export function storeRetry({ store, storeHost }: RetryDependencies, retry: InternalMessage): Promise<number> {
  return new Promise((resolve, reject) => {
    putInternal(store, retry, storeHost, (status, result, reason) =>
      isInForce(status, result) ? resolve(result.queueOffset) : reject(new Error(`${retry.topic}: ${reason}`)),
    );
  });
}

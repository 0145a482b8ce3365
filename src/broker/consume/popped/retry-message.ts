// Copies a message into a retry topic of its group, outside the revive service.

import {
  DELIVERY_PROPERTIES,
  normalTopicOf,
  PropertyName,
  popRetryTopic,
  type StoredMessage,
  setLastError,
} from '../../../message/index.ts';
import { retryTopic } from '../../../protocol/index.ts';
import { isStored, type MessageStore } from '../../../store/index.ts';
import type { InternalMessage } from '../../base/internal-put.ts';
import { copyOf, putInternal } from '../../base/internal-put.ts';
import type { RetryTopicDependencies } from './retry-topics.ts';
import { makeRetryTopic, retryQueueOf } from './retry-topics.ts';

export interface RetryDependencies extends RetryTopicDependencies {
  readonly store: MessageStore;
  readonly storeHost: Uint8Array;
}

/** A retry that waits this long is always copied, and an ordered message is kept for this long after it is due. */
export const LONG_WAIT_MS = 3_600_000;

/** The copy keeps the number of its deliveries. `origin` is the topic that it was sent to. @throws if it has no queue */
export async function retryOf(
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
  if (!topics.select(topic)?.readQueueNums) throw new Error(`${topic} has no queue`);
  const queueId = mode === 'pop' ? retryQueueOf(deps, topic, group, message.queueId) : 0;
  const retry = { ...copyOf(message), topic, queueId, preparedTransactionOffset: 0 };
  for (const name of DELIVERY_PROPERTIES) if (name !== PropertyName.LAST_ERROR) retry.properties.delete(name);
  retry.properties.set(PropertyName.ORIGIN_GROUP, group).set(PropertyName.RETRY_TOPIC, origin);
  return retry;
}

/** Returns the retry of a popped message that has had `attempts` further deliveries. */
export async function popRetryOf(
  deps: RetryDependencies,
  group: string,
  message: StoredMessage,
  attempts: number,
  lastError: string | undefined,
): Promise<InternalMessage> {
  const retry = await retryOf(deps, message, group, normalTopicOf(message.topic, group), 'pop');
  retry.reconsumeTimes += attempts;
  if (lastError !== undefined) setLastError(retry.properties, lastError);
  return retry;
}

/** Resolves to its queue offset. A copy that only lacks a replica's answer is in the log, and must not be made again. */
export function storeRetry({ store, storeHost }: RetryDependencies, retry: InternalMessage): Promise<number> {
  return new Promise((resolve, reject) => {
    putInternal(store, retry, storeHost, (status, { queueOffset }, reason) =>
      isStored(status) ? resolve(queueOffset) : reject(new Error(`${retry.topic}: ${reason}`)),
    );
  });
}

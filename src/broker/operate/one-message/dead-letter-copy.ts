// Makes a dead letter on an operator's behalf. It is like the one that a consumer's last send-back makes.

import { PropertyName, type StoredMessage, setLastError } from '../../../message/index.ts';
import { dlqTopic } from '../../../protocol/index.ts';
import { noteFirstQueue } from '../../base/first-queue.ts';
import { copyOf, type InternalMessage } from '../../base/internal-put.ts';
import { Perm } from '../../state/topic/topic-config.ts';
import type { TopicConfigManager } from '../../state/topic/topic-config-manager.ts';

/** `attempts` is the number of deliveries that the message's record does not count yet. */
export function deadLetterOf(
  group: string,
  message: StoredMessage,
  attempts: number,
  lastError?: string,
): InternalMessage {
  const own = { topic: dlqTopic(group), queueId: 0, reconsumeTimes: message.reconsumeTimes + attempts };
  const copy = { ...copyOf(message), ...own, preparedTransactionOffset: 0 };
  const { properties } = copy;
  properties.getOrInsert(PropertyName.RETRY_TOPIC, message.topic);
  if (!properties.get(PropertyName.ORIGIN_MESSAGE_ID)?.trim()) {
    properties.set(PropertyName.ORIGIN_MESSAGE_ID, message.offsetMessageId);
  }
  noteFirstQueue(properties, message);
  properties.set(PropertyName.DELAY, '0');
  if (lastError !== undefined) setLastError(properties, lastError);
  return copy;
}

export async function makeDeadLetterTopic({ topics }: { topics: TopicConfigManager }, group: string): Promise<void> {
  topics.createInSendBack(dlqTopic(group), 1, Perm.READ | Perm.WRITE, false, 0);
  await topics.durable(dlqTopic(group));
}

// Names and creates the retry topics that hold the messages that a group has popped from a topic and not acknowledged.

import { normalTopicOf } from '../../../message/index.ts';
import { popRetryTopicV1, popRetryTopicV2 } from '../../../protocol/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConsumerOffsetManager } from '../../state/offset/consumer-offset-manager.ts';
import { TopicConfig } from '../../state/topic/topic-config.ts';
import type { TopicConfigManager } from '../../state/topic/topic-config-manager.ts';

interface Dependencies {
  readonly config: BrokerConfig;
  readonly offsets: ConsumerOffsetManager;
  readonly topics: TopicConfigManager;
}

/**
 * Returns the names of the retry topics, beginning with the one that new retries go to. Unlike in RocketMQ, the V2
 * topic is read even if enableRetryTopicV2 is off: the setting may have been on earlier, and a message whose properties
 * have no room for ORIGIN_GROUP always goes there.
 */
export function retryTopicsToRead(config: BrokerConfig, topic: string, group: string): string[] {
  const v1 = popRetryTopicV1(topic, group);
  const v2 = popRetryTopicV2(topic, group);
  if (!config.enableRetryTopicV2) return [v1, v2];
  return config.retrieveMessageFromPopRetryTopicV1 ? [v2, v1] : [v2];
}

/** Returns the number of queues that a retry topic must get, or 0 if it is already right. */
export function missingRetryQueues({ config, topics }: Dependencies, topic: string, group: string): number {
  const queues = topics.select(topic)?.writeQueueNums ?? 0;
  let wanted = 1;
  if (config.useSeparateRetryQueue) wanted = topics.select(normalTopicOf(topic, group))?.writeQueueNums ?? 1;
  return queues < 1 || (config.useSeparateRetryQueue && queues !== wanted) ? wanted : 0;
}

/**
 * Creates a retry topic or corrects its number of queues, and gives the group offsets in it.
 * @throws if the topic cannot be saved
 */
export async function makeRetryTopic(deps: Dependencies, topic: string, group: string): Promise<void> {
  const { offsets, topics } = deps;
  const wanted = missingRetryQueues(deps, topic, group);
  for (let queueId = 0; queueId < wanted; queueId++) {
    if (offsets.query(group, topic, queueId) < 0) offsets.commit('revive', group, topic, queueId, 0);
  }
  if (wanted === 0) return await topics.durable(topic);
  const made = new TopicConfig(topic, { readQueueNums: wanted, writeQueueNums: wanted });
  await topics.update([{ topic: made, attributes: new Map() }]);
}

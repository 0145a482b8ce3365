// Names the retry topics that hold the messages that a group has popped from a topic and not acknowledged.

import { popRetryTopicV1, popRetryTopicV2 } from '../../protocol/index.ts';
import type { BrokerConfig } from '../broker-config.ts';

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

// Names used by pops: the revive topic, the tags of its records, and retry topics. RocketMQ calls this PopAckConstants
// and KeyBuilder.

import {
  isRetryTopic,
  popRetryTopicV1,
  popRetryTopicV2,
  REVIVE_TOPIC_PREFIX,
  retryTopic,
} from '../../protocol/index.ts';

/**
 * The tags of the records in the revive topic: for a check point, an acknowledgement, and a batch of acknowledgements.
 */
export const CK_TAG = 'ck';
export const ACK_TAG = 'ack';
export const BATCH_ACK_TAG = 'bAck';
/** A check point is due this many ms before the acknowledgements of its messages. */
export const ACK_TIME_INTERVAL_MS = 1000;
/**
 * As the id of a revive queue, this value means that the messages were popped in order, and no check point was stored.
 */
export const POP_ORDER_REVIVE_QUEUE = 999;
/** One pop has at most this many messages, because a check point has a bit for each. */
export const MAX_POP_MESSAGES = 32;

/**
 * This flag in receipt handles and answers says where a popped message is stored: in its own topic, or in a retry topic
 * whose name has format V1 or V2. RocketMQ calls this ExtraInfoUtil.
 */
export const RetryFlag = { NORMAL: '0', V1: '1', V2: '2' } as const;
export type RetryFlag = (typeof RetryFlag)[keyof typeof RetryFlag];

/** Returns the revive topic of a cluster. */
export function reviveTopic(clusterName: string): string {
  return REVIVE_TOPIC_PREFIX + clusterName;
}

/** Returns the retry topic that a broker writes for a topic and a group. */
export function popRetryTopic(topic: string, group: string, enableRetryTopicV2: boolean): string {
  return enableRetryTopicV2 ? popRetryTopicV2(topic, group) : popRetryTopicV1(topic, group);
}

/** Returns the retry flag for a topic name. RocketMQ calls this ExtraInfoUtil#getRetry. */
export function retryFlagOf(topic: string): RetryFlag {
  if (!isRetryTopic(topic)) return RetryFlag.NORMAL;
  return topic.includes('+') ? RetryFlag.V2 : RetryFlag.V1;
}

/** Returns the topic that holds a popped message, given its retry flag, or undefined for an unknown flag. */
export function realTopicOf(topic: string, group: string, retryFlag: string): string | undefined {
  switch (retryFlag) {
    case RetryFlag.NORMAL:
      return topic;
    case RetryFlag.V1:
      return popRetryTopicV1(topic, group);
    case RetryFlag.V2:
      return popRetryTopicV2(topic, group);
    default:
      return undefined;
  }
}

/**
 * Returns the original topic of a retry topic of `group`. Other topics are returned unchanged. RocketMQ calls this
 * parseNormalTopic.
 */
export function normalTopicOf(topic: string, group: string): string {
  const prefix = retryTopic(group);
  const mark = topic[prefix.length];
  return topic.startsWith(prefix) && (mark === '_' || mark === '+') ? topic.slice(prefix.length + 1) : topic;
}

/** Returns `topic@group@queueId`, which names a group's queue in error texts. RocketMQ calls this buildPollingKey. */
export function popQueueKey(topic: string, group: string, queueId: number): string {
  return `${topic}@${group}@${queueId}`;
}

/** A group's retries of pops may lie under either name, whatever enableRetryTopicV2 says now. */
export function popRetryTopics(topic: string, group: string): string[] {
  return [popRetryTopicV1(topic, group), popRetryTopicV2(topic, group)];
}

// Names and creates the retry topics that hold the messages that a group has popped from a topic and not acknowledged.

import { memoizeByNames } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { popRetryTopicV1, popRetryTopicV2 } from '../../../protocol/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConsumerOffsetManager } from '../../state/offset/consumer-offset-manager.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import type { TopicConfigManager } from '../../state/topic/topic-config-manager.ts';

export interface RetryTopicDependencies {
  readonly isGiven: (setting: string) => boolean;
  readonly config: BrokerConfig;
  readonly offsets: ConsumerOffsetManager;
  readonly topics: TopicConfigManager;
}

const namesOf = memoizeByNames((topic, group) => ({
  v1: popRetryTopicV1(topic, group),
  v2: popRetryTopicV2(topic, group),
}));

/**
 * Returns the retry topics that a group's pops read, beginning with the topic that new retries go to. Their names have
 * two forms: V1 (%RETRY%group_topic), which two groups can share by accident, and V2 (%RETRY%group+topic). Unlike in
 * RocketMQ, the V2 topic is read even if enableRetryTopicV2 is off. The setting may have been on earlier, and a retry
 * always goes there if its properties are too long to add the name of its group.
 */
export function retryTopicsToRead(config: BrokerConfig, topic: string, group: string): string[] {
  const { v1, v2 } = namesOf(topic, group);
  if (!config.enableRetryTopicV2) return [v1, v2];
  return config.retrieveMessageFromPopRetryTopicV1 ? [v2, v1] : [v2];
}

/**
 * Returns whether the retry topic has a separate queue for each queue of the topic. Unlike in RocketMQ, that is the
 * default for a priority topic, where the queue of a message determines its priority.
 */
export function hasSeparateRetryQueues(
  { config, isGiven }: Pick<RetryTopicDependencies, 'config' | 'isGiven'>,
  topic: TopicConfig | undefined,
): boolean {
  if (config.useSeparateRetryQueue) return true;
  return topic?.attributes.get('message.type') === 'PRIORITY' && !isGiven('useSeparateRetryQueue');
}

/** Returns the queue of the retry topic `topic` for a message from the queue `queueId`. */
export function retryQueueOf(deps: RetryTopicDependencies, topic: string, group: string, queueId: number): number {
  const isSeparate = hasSeparateRetryQueues(deps, deps.topics.select(normalTopicOf(topic, group)));
  return isSeparate && queueId < deps.topics.select(topic)!.writeQueueNums ? queueId : 0;
}

/**
 * Returns the number of queues that a retry topic must be given, or 0 if it already has enough. The number of queues is
 * never reduced.
 */
export function missingRetryQueues(deps: RetryTopicDependencies, topic: string, group: string): number {
  const normal = deps.topics.select(normalTopicOf(topic, group));
  const wanted = (hasSeparateRetryQueues(deps, normal) && normal?.writeQueueNums) || 1;
  return (deps.topics.select(topic)?.writeQueueNums ?? 0) < wanted ? wanted : 0;
}

/**
 * Creates a retry topic or corrects its number of queues, and gives the group offsets in it. Lists of jobs and reports
 * of the lag find a group's retries through these offsets, so the offsets are saved and replicated with the topic.
 * @throws if the topic or the offsets cannot be saved
 */
export async function makeRetryTopic(deps: RetryTopicDependencies, topic: string, group: string): Promise<void> {
  const { offsets, topics } = deps;
  const wanted = missingRetryQueues(deps, topic, group);
  if (wanted === 0) return await topics.durable(topic);
  // Offsets that pops have advanced must not reach a slave before the state of those pops.
  const hasNoProgress = offsets.find(group, topic) === undefined;
  for (let queueId = 0; queueId < wanted; queueId++) {
    if (offsets.query(group, topic, queueId) < 0) offsets.commit('revive', group, topic, queueId, 0);
  }
  if (hasNoProgress) offsets.reportAsChange(group, topic);
  await Promise.all([topics.createImplicitly(topic, wanted), offsets.saved()]);
}

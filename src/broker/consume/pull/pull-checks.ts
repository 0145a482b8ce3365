// Checks whether a group may pull from a queue. A waiting pull is checked again when it is woken, so a group that was
// suspended meanwhile gets nothing more. RocketMQ calls this PullMessageProcessor.

import { isSystemPullGroup } from '../../../protocol/index.ts';
import { type Channel, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { byBrokerPermission, byTopicPermission, missingGroup, suspendedGroup } from '../../state/refusal-remarks.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import { isReadable, type TopicConfig } from '../../state/topic/topic-config.ts';

type Context = Pick<BrokerContext, 'config' | 'consumers' | 'groups' | 'topics'>;

/** The field forbiddenType of a refusal says whose setting forbids the pull. RocketMQ calls this ForbiddenType. */
export const Forbidden = { BROKER: 1, GROUP: 2, TOPIC: 3, BROADCASTING: 4, SUBSCRIPTION: 5 } as const;

/** Why a pull is not allowed. */
export interface PullRefusal {
  readonly code: number;
  readonly remark: string;
  readonly forbiddenType?: number;
}

interface PullTarget {
  readonly code?: undefined;
  readonly group: SubscriptionGroupConfig;
  readonly topic: TopicConfig;
}

/** Checks a pull in RocketMQ's order. The result has a `code` only if the pull is refused. */
export function checkPull(
  context: Context,
  requestCode: number,
  group: string,
  topic: string,
  queueId: number,
  peer: string,
): PullRefusal | PullTarget {
  const { config, groups, topics } = context;
  const { NO_PERMISSION, SUBSCRIPTION_GROUP_NOT_EXIST, TOPIC_NOT_EXIST, INVALID_PARAMETER } = ResponseCode;
  if (!isReadable(config.brokerPermission)) {
    return refusal(
      NO_PERMISSION,
      byBrokerPermission(`the broker[${config.brokerIP1}] pulling message is forbidden`, config),
      Forbidden.BROKER,
    );
  }
  if (requestCode === RequestCode.LITE_PULL_MESSAGE && !config.litePullMessageEnable) {
    return refusal(
      NO_PERMISSION,
      `the broker[${config.brokerIP1}] for lite pull consumer is forbidden (litePullMessageEnable is false)`,
      Forbidden.BROKER,
    );
  }
  const groupConfig = groups.findOrCreate(group);
  if (groupConfig === undefined) {
    return refusal(SUBSCRIPTION_GROUP_NOT_EXIST, missingGroup(group, groups.creationFault(group)));
  }
  if (!groupConfig.consumeEnable) {
    return refusal(NO_PERMISSION, suspendedGroup(group), Forbidden.GROUP);
  }
  const topicConfig = topics.select(topic);
  if (topicConfig === undefined) {
    return refusal(TOPIC_NOT_EXIST, `topic[${topic}] not exist, apply first please!`);
  }
  if (!isReadable(topicConfig.perm)) {
    return refusal(
      NO_PERMISSION,
      byTopicPermission(`the topic[${topic}] pulling message is forbidden`, topicConfig),
      Forbidden.TOPIC,
    );
  }
  if (queueId < 0 || queueId >= topicConfig.readQueueNums) {
    return refusal(
      INVALID_PARAMETER,
      `queueId[${queueId}] is illegal, topic:[${topic}] topicConfig.readQueueNums:[${topicConfig.readQueueNums}] consumer:[${peer}]`,
    );
  }
  return { group: groupConfig, topic: topicConfig };
}

/**
 * With rejectPullConsumerEnable, only a group that has registered by heartbeat may pull. If it is a group of pull
 * consumers, this very connection must have registered. The groups of tools and of the broker are exempt.
 */
export function refusalOfNonMember(context: Context, group: string, channel: Channel): PullRefusal | undefined {
  const { config, consumers } = context;
  if (!config.rejectPullConsumerEnable || isSystemPullGroup(group)) return undefined;
  const info = consumers.find(group);
  if (info !== undefined && (info.behaviour.consumeType !== 'CONSUME_ACTIVELY' || info.channels.has(channel))) {
    return undefined;
  }
  const remark =
    "the consumer's group info not exist, or the pull consumer is rejected by server. (rejectPullConsumerEnable is true)";
  return refusal(ResponseCode.SUBSCRIPTION_NOT_EXIST, remark);
}

function refusal(code: number, remark: string, forbiddenType?: number): PullRefusal {
  return forbiddenType === undefined ? { code, remark } : { code, remark, forbiddenType };
}

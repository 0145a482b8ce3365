// Checks whether a pop is allowed, when it arrives and each time it is woken. RocketMQ does this in
// PopMessageProcessor.

import { MAX_POP_MESSAGES } from '../../../message/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { Refusal } from '../../produce/send/send-outcome.ts';
import { byBrokerPermission, byTopicPermission, missingGroup, suspendedGroup } from '../../state/refusal-remarks.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import { isReadable, type TopicConfig } from '../../state/topic/topic-config.ts';
import type { PopWants } from './pop.ts';

type Context = Pick<BrokerContext, 'config' | 'groups' | 'peerClock' | 'topics'>;

/** As in RocketMQ, a pop may still arrive this long after its deadline. */
const LATE_MS = 500;

const { INVALID_PARAMETER, NO_PERMISSION, POLLING_TIMEOUT, SUBSCRIPTION_GROUP_NOT_EXIST } = ResponseCode;

/** The queue that a pop, a peek or a notification wants to read, and who asks. */
export interface ReadToCheck {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly channel: { readonly remoteAddress: string };
}

/** The checks look at these fields of a pop. */
export type PopToCheck = ReadToCheck & Pick<PopWants, 'maxMessages' | 'bornTime' | 'pollTimeMs'>;

/**
 * All pops share one such object. If `refusalOf` allows a pop, it leaves the pop's settings in `topic` and `group`,
 * where they are valid until the next call.
 */
export class PopChecks {
  readonly #context: Context;
  topic!: TopicConfig;
  group!: SubscriptionGroupConfig;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Checks in RocketMQ's order. Returns undefined if the pop is allowed. */
  refusalOf(pop: PopToCheck): Refusal | undefined {
    const { config, peerClock } = this.#context;
    const broker = `the broker[${config.brokerIP1}] pop message`;
    const late = peerClock.now() - pop.bornTime - pop.pollTimeMs;
    if (late > LATE_MS) {
      const remark = `${broker} is timeout too much (${late} ms behind the end of its time)`;
      return { code: POLLING_TIMEOUT, remark };
    }
    if (!isReadable(config.brokerPermission)) {
      const remark = byBrokerPermission(`${broker} is forbidden`, config);
      return { code: NO_PERMISSION, remark };
    }
    if (pop.maxMessages > MAX_POP_MESSAGES) {
      return { code: INVALID_PARAMETER, remark: `${broker}'s num is greater than ${MAX_POP_MESSAGES}` };
    }
    if (!config.timerWheelEnable) {
      const remark = `${broker} is forbidden because timerWheelEnable is false`;
      return { code: ResponseCode.SYSTEM_ERROR, remark };
    }
    return this.#refusalOfQueue(pop, true);
  }

  /** Checks a request that takes no messages: a notification, or a peek, which does not create its group. */
  refusalOfLook(look: ReadToCheck, createsGroup: boolean): Refusal | undefined {
    const { config } = this.#context;
    if (isReadable(config.brokerPermission)) return this.#refusalOfQueue(look, createsGroup);
    const remark = byBrokerPermission(`the broker[${config.brokerIP1}] peeking message is forbidden`, config);
    return { code: NO_PERMISSION, remark };
  }

  #refusalOfQueue(pop: ReadToCheck, createsGroup: boolean): Refusal | undefined {
    const { groups, topics } = this.#context;
    const topic = topics.select(pop.topic);
    if (topic === undefined) {
      return { code: ResponseCode.TOPIC_NOT_EXIST, remark: `topic[${pop.topic}] not exist, apply first please!` };
    }
    if (!isReadable(topic.perm)) {
      return {
        code: NO_PERMISSION,
        remark: byTopicPermission(`the topic[${pop.topic}] peeking message is forbidden`, topic),
      };
    }
    if (pop.queueId >= topic.readQueueNums) {
      return { code: INVALID_PARAMETER, remark: illegalQueue(pop.queueId, topic, pop.channel.remoteAddress) };
    }
    const group = createsGroup ? groups.findOrCreate(pop.group) : groups.findOrDefault(pop.group);
    if (group === undefined) {
      const remark = missingGroup(pop.group, groups.creationFault(pop.group));
      return { code: SUBSCRIPTION_GROUP_NOT_EXIST, remark };
    }
    if (!group.consumeEnable) {
      return { code: NO_PERMISSION, remark: suspendedGroup(pop.group) };
    }
    this.topic = topic;
    this.group = group;
    return undefined;
  }
}

export function illegalQueue(queueId: number, topic: TopicConfig, peer: string): string {
  return `queueId[${queueId}] is illegal, topic:[${topic.topicName}] topicConfig.readQueueNums:[${topic.readQueueNums}] consumer:[${peer}]`;
}

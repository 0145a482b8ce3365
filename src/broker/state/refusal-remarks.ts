// The remarks for requests that are refused because of a setting. Each begins with RocketMQ's text, which tools and
// people search for, and goes on with the setting that would allow the request.

import { shellWord } from '../../common/index.ts';
import { groupNameFault } from '../../protocol/index.ts';
import type { BrokerConfig } from '../base/broker-config.ts';
import type { TopicConfig } from './topic/topic-config.ts';

export function byBrokerPermission(text: string, { brokerPermission }: BrokerConfig): string {
  return `${text} (brokerPermission is ${brokerPermission})`;
}

export function byTopicPermission(text: string, { perm }: TopicConfig): string {
  return `${text} (perm of the topic is ${perm}; 6 allows reading and writing)`;
}

/** Adds the reason to the refusal of a group that does not exist and was not created by the request. */
export function byMissingGroup(text: string, group: string): string {
  const why =
    groupNameFault(group) ??
    `autoCreateSubscriptionGroup is false; create it with "gantry groups create ${shellWord(group)}"`;
  return `${text} (${why})`;
}

/** `fault` is set if the group cannot be created. */
export function missingGroup(group: string, fault?: string): string {
  const text = `subscription group [${group}] does not exist`;
  return fault === undefined ? byMissingGroup(text, group) : `${text}. ${fault}`;
}

export function suspendedGroup(group: string): string {
  return `subscription group no permission, ${group} (consumeEnable of the group is false)`;
}

export function noPropertyFilter(type: string | undefined): string {
  return `The broker does not support consumer to filter message by ${type} (enablePropertyFilter is false)`;
}

export function tooManyWait({ maxPopPollingSize, popPollingMapSize, popPollingSize }: BrokerConfig): string {
  const limits = `popPollingSize is ${popPollingSize}, popPollingMapSize ${popPollingMapSize}, maxPopPollingSize ${maxPopPollingSize}`;
  return `NO_MESSAGE_IN_QUEUE (too many pops wait already; ${limits})`;
}

// Reads the attributes of topics and groups that concern lite topics. Unlike in RocketMQ's LiteMetadataUtil, a lookup
// never creates the group.

import { newSet } from '../../../common/index.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import type { SubscriptionGroupManager } from '../../state/subscription/subscription-group-manager.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import type { TopicConfigManager } from '../../state/topic/topic-config-manager.ts';

/** A client may subscribe to this many lite topics, unless its group sets another limit. */
const CLIENT_QUOTA = 2000;

/** Returns whether a topic is a parent topic for lite topics. */
export function isLiteTopic(topic: TopicConfig | undefined): topic is TopicConfig {
  return topic?.attributes.get('message.type') === 'LITE';
}

/** Returns after how many minutes without new messages this parent's lite topics are deleted, or -1 for never. */
export function liteExpiration(topic: TopicConfig): number {
  return Number(topic.attributes.get('lite.topic.expiration') ?? -1);
}

/** Returns the parent topic whose lite topics a group consumes, or undefined for an ordinary group. */
export function bindTopicOf(group: SubscriptionGroupConfig | undefined): string | undefined {
  return group?.attributes.get('lite.bind.topic');
}

/** Returns whether a `topic@group` key consists of a lite group and its parent topic. Such pairs have no offsets. */
export function isBound(groups: SubscriptionGroupManager, key: string): boolean {
  const at = key.lastIndexOf('@');
  return bindTopicOf(groups.find(key.slice(at + 1))) === key.slice(0, at);
}

/** Whether a group consumes all lite topics of its parent. As in RocketMQ, the attribute only has to exist. */
export function isWildcardGroup(group: SubscriptionGroupConfig | undefined): boolean {
  return group?.attributes.has('lite.sub.wildcard') === true;
}

/** Returns whether only one client of a group may subscribe to a lite topic at a time. */
export function isExclusive(group: SubscriptionGroupConfig | undefined): boolean {
  return group?.attributes.get('lite.sub.model') === 'Exclusive';
}

/**
 * Returns whether the group's offset in a lite topic goes back to 0 in the given case: `exclusive` when another client
 * takes the lite topic over, `unsubscribe` when its client unsubscribes.
 */
export function isReset(group: SubscriptionGroupConfig | undefined, when: 'exclusive' | 'unsubscribe'): boolean {
  return group?.attributes.get(`lite.sub.reset.offset.${when}`)?.toLowerCase() === 'true';
}

/** Returns how many lite topics a client of this group may subscribe to. */
export function clientQuota(group: SubscriptionGroupConfig | undefined): number {
  const quota = Number(group?.attributes.get('lite.sub.client.quota') ?? CLIENT_QUOTA);
  return quota < 0 ? Number.POSITIVE_INFINITY : quota;
}

/** Returns how many lite topics with new messages may be queued for one client of this group to read. */
export function maxEvents(group: SubscriptionGroupConfig | undefined, otherwise: number): number {
  const own = Number(group?.attributes.get('lite.sub.client.max.event.cnt') ?? 0);
  return own > 0 ? own : otherwise;
}

/** Returns all parent topics, with the minutes after which their lite topics expire. */
export function topicTtls(topics: TopicConfigManager): Map<string, number> {
  const ttls = new Map<string, number>();
  for (const topic of topics.all()) if (isLiteTopic(topic)) ttls.set(topic.topicName, liteExpiration(topic));
  return ttls;
}

/** Returns all parent topics, with the groups that consume their lite topics. */
export function boundGroups(groups: SubscriptionGroupManager): Map<string, Set<string>> {
  const bound = new Map<string, Set<string>>();
  for (const group of groups.all()) {
    const parent = bindTopicOf(group);
    if (parent === undefined) continue;
    bound.getOrInsertComputed(parent, newSet).add(group.groupName);
  }
  return bound;
}

// Answers GANTRY_GET_REPLAY_TARGET: how a dead letter reaches its group, and no other. Groups differ in the retry topics
// that they read, and some read none.

import { normalTopicOf, PropertyName, popRetryTopics, type StoredMessage } from '../../../message/index.ts';
import { BUILT_IN_GROUP, type ReplayTarget, retryTopic } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bindTopicOf } from '../../consume/lite/lite-metadata.ts';

export type TargetContext = Pick<
  BrokerContext,
  'consumers' | 'groups' | 'locks' | 'offsets' | 'pop' | 'subscriptions' | 'topics'
>;

/** Returns the topic to which a dead letter was sent at first. */
export function originOf({ properties }: StoredMessage, group: string): string {
  return normalTopicOf(properties.get(PropertyName.RETRY_TOPIC) ?? '', group);
}

/** `topic` is where the message was sent at first. */
export function replayTarget(context: TargetContext, group: string, topic: string): ReplayTarget {
  const { consumers, offsets } = context;
  const readers = [...offsets.readersOf(topic), ...consumers.groupsOfTopic(topic)];
  const isOnlyReader = readers.every((name) => name === group || BUILT_IN_GROUP.test(name));
  return { ...retryWay(context, group, topic, isOnlyReader), isOnlyReader };
}

function retryWay(context: TargetContext, group: string, topic: string, isOnlyReader: boolean): ReplayTarget {
  const { consumers, groups, locks, offsets, pop, subscriptions, topics } = context;
  const members = consumers.find(group);
  const retry = retryTopic(group);
  const queueIds = [...(offsets.find(group, topic)?.committed.keys() ?? [])];
  const orders = queueIds.map((queueId) => pop.pending.queries.orderOf({ group, topic, queueId }));
  if (locks.hasLiveLock(group)) return { refusal: 'it consumes in order' };
  const hasReadRetry = offsets.find(group, retry)?.committed.size || subscriptions.pullsWithRetries(group, topic);
  if (members?.subscriptions.has(retry) ?? hasReadRetry) return { topic: retry };
  const popsInOrder = subscriptions.find(group, topic)?.mode === 'ordered-pop' && !bindTopicOf(groups.find(group));
  // RocketMQ's ordered pops read no retry topic, so the topic itself is the safer way where it is open.
  if (popsInOrder && !isOnlyReader) return { isPopped: true };
  if (groups.find(group)?.consumeMessageOrderly || orders.includes('queue')) return { refusal: 'it consumes in order' };
  const isPopped = (name: string): boolean => topics.has(name) && (offsets.find(group, name)?.committed.size ?? 0) > 0;
  const hasRetried = popRetryTopics(topic, group).some(isPopped);
  // The broker forgets the pops of an idle queue, but not how the group reads.
  if (hasRetried || orders.includes('none') || subscriptions.find(group, topic)?.mode === 'pop')
    return { isPopped: true };
  return members?.subscriptions.has(topic) || members?.behaviour.consumeType === 'CONSUME_ACTIVELY'
    ? { refusal: 'its consumers read no retry topic' }
    : {};
}

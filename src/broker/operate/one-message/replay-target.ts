// Answers GANTRY_GET_REPLAY_TARGET: how a dead letter reaches its group, and no other. Groups differ in the retry topics
// that they read, and some read none.

import { normalTopicOf, PropertyName, popRetryTopics, type StoredMessage } from '../../../message/index.ts';
import { BUILT_IN_GROUP, type ReplayTarget, retryTopic } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';

export type TargetContext = Pick<BrokerContext, 'consumers' | 'groups' | 'locks' | 'offsets' | 'pop' | 'topics'>;

/** Returns the topic to which a dead letter was sent at first. */
export function originOf({ properties }: StoredMessage, group: string): string {
  return normalTopicOf(properties.get(PropertyName.RETRY_TOPIC) ?? '', group);
}

/** `topic` is where the message was sent at first. */
export function replayTarget(context: TargetContext, group: string, topic: string): ReplayTarget {
  const { consumers, offsets } = context;
  const readers = [...offsets.readersOf(topic), ...consumers.groupsOfTopic(topic)];
  const isOnlyReader = readers.every((name) => name === group || BUILT_IN_GROUP.test(name));
  return { ...retryWay(context, group, topic), isOnlyReader };
}

function retryWay(context: TargetContext, group: string, topic: string): ReplayTarget {
  const { consumers, groups, locks, offsets, pop, topics } = context;
  const [members, retry] = [consumers.find(group), retryTopic(group)];
  const queueIds = [...(offsets.find(group, topic)?.committed.keys() ?? [])];
  const orders = queueIds.map((queueId) => pop.account.orderOf({ group, topic, queueId }));
  if (locks.hasLiveLock(group)) return { refusal: 'it consumes in order' };
  const readsRetry =
    members === undefined ? offsets.find(group, retry)?.committed.size : members.subscriptions.has(retry);
  if (readsRetry) return { topic: retry };
  if (groups.find(group)?.consumeMessageOrderly || orders.includes('queue')) return { refusal: 'it consumes in order' };
  const isPopped = (name: string): boolean => topics.has(name) && (offsets.find(group, name)?.committed.size ?? 0) > 0;
  const hasRetried = popRetryTopics(topic, group).some(isPopped);
  if (hasRetried || orders.includes('none')) return { isPopped: true };
  return members?.subscriptions.has(topic) || members?.behaviour.consumeType === 'CONSUME_ACTIVELY'
    ? { refusal: 'its consumers read no retry topic' }
    : {};
}

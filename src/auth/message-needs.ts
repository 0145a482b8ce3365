// Says which permissions protect a stored message, wherever a request has found it.
//
// A user who is denied a topic does not see its keys. `doctor` still finds a sharding key that is sent to several
// brokers, if those brokers have the same `innerClientAuthenticationCredentials`. It then shows a pseudonym instead of
// the key.

import { PropertyName, type StoredMessage } from '../message/index.ts';
import {
  DLQ_GROUP_TOPIC_PREFIX,
  holdsOtherTopics,
  isDeadLetterTopic,
  isRetryTopic,
  isWaitingTopic,
  withoutRetryPrefix,
} from '../protocol/index.ts';
import type { Action, Need } from './model.ts';
import { topicNeed } from './request-needs.ts';

/**
 * A message is protected by the topic to which it was sent, also while it waits in a topic of the broker, as a retry,
 * and as a dead letter. `group` is the group that the request names, if any.
 */
export function messageNeeds(
  { properties, topic }: Pick<StoredMessage, 'properties' | 'topic'>,
  actions: readonly Action[],
  group?: string,
): Need[] {
  // REAL_TOPIC is trusted only in the topics in which messages wait. In any other topic a producer may have set it.
  const home = (isWaitingTopic(topic) && properties.get(PropertyName.REAL_TOPIC)) || topic;
  const sentTo = properties.get(PropertyName.RETRY_TOPIC);
  // A right on a group or on its dead letters is enough to read its messages there, unless their topic is denied.
  const isImplied = actions.every((action) => action === 'Sub' || action === 'Get');
  if (isDeadLetterTopic(home)) {
    const own: Need = { type: 'Topic', name: home, actions };
    const owner = home.slice(DLQ_GROUP_TOPIC_PREFIX.length);
    return sentTo ? [own, { ...topicNeed(sentTo, actions, owner), isImplied }] : [own];
  }
  if (holdsOtherTopics(home)) return [{ type: 'Topic', name: home, actions, showsOtherTopics: true }];
  if (!isRetryTopic(home)) return [topicNeed(home, actions)];
  // The retry topic of a pop is named after its group and its topic, so the group must be known to find the topic.
  const owners = [properties.get(PropertyName.ORIGIN_GROUP), group, withoutRetryPrefix(home).split('+')[0]];
  const ofPop = owners.map((owner) => topicNeed(home, actions, owner)).find(({ type }) => type === 'Topic');
  if (ofPop !== undefined) return [ofPop];
  // The retry topic of a pull belongs to its group, and each message there names its topic.
  const ofGroup = topicNeed(home, actions);
  if (!sentTo) return [ofGroup];
  return [ofGroup, { ...topicNeed(sentTo, actions, ofGroup.name), isImplied }];
}

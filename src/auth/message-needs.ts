// Says which permissions protect a stored message, wherever a request has found it.

import { PropertyName, type StoredMessage } from '../message/index.ts';
import { holdsOtherTopics, isRetryTopic, isWaitingTopic, withoutRetryPrefix } from '../protocol/index.ts';
import type { Action, Need } from './model.ts';
import { topicNeed } from './request-needs.ts';

/**
 * A message is protected by the topic to which it was sent, also while it waits in a topic of the broker, and as a retry.
 * A dead letter is protected by its dead-letter topic alone. `group` is the group that the request names, if any.
 */
export function messageNeeds(
  { properties, topic }: Pick<StoredMessage, 'properties' | 'topic'>,
  actions: readonly Action[],
  group?: string,
): Need[] {
  // REAL_TOPIC is trusted only in the topics in which messages wait. In any other topic a producer may have set it.
  const home = (isWaitingTopic(topic) && properties.get(PropertyName.REAL_TOPIC)) || topic;
  if (holdsOtherTopics(home)) return [{ type: 'Topic', name: home, actions, showsOtherTopics: true }];
  if (!isRetryTopic(home)) return [topicNeed(home, actions)];
  // The retry topic of a pop is named after its group and its topic, so the group must be known to find the topic.
  const owners = [properties.get(PropertyName.ORIGIN_GROUP), group, withoutRetryPrefix(home).split('+')[0]];
  const ofPop = owners.map((owner) => topicNeed(home, actions, owner)).find(({ type }) => type === 'Topic');
  if (ofPop !== undefined) return [ofPop];
  // The retry topic of a pull belongs to its group, and each message there names its topic.
  const ofGroup = topicNeed(home, actions);
  const sentTo = properties.get(PropertyName.RETRY_TOPIC);
  if (!sentTo) return [ofGroup];
  // The right on the group is enough to pull such a message, so only a denied topic keeps a user from looking it up.
  const isImplied = actions.every((action) => action === 'Sub' || action === 'Get');
  return [ofGroup, { ...topicNeed(sentTo, actions, ofGroup.name), isImplied }];
}

// Filters groups and findings down to what a user may see.

import { type GroupSnapshot, withoutHiddenContents } from '../../../broker/index.ts';
import { sumBy, totalLag } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { holdsOtherTopics, isRetryTopic, retryTopic } from '../../../protocol/index.ts';
import type { Problem } from '../api.ts';
import type { User } from './user.ts';

export function seesSubjects(user: User, { figures: { topic, group } }: Problem): boolean {
  if (group === undefined) return topic === undefined || user.sees('Topic', `${topic}`);
  if (!user.sees('Group', `${group}`)) return false;
  if (topic === undefined) return true;
  // A finding about a group's messages may quote their keys and errors.
  const sentTo = normalTopicOf(`${topic}`, `${group}`);
  return user.sees('Topic', sentTo) && readsContents(user, sentTo, `${group}`);
}

/**
 * A group may read a topic of the broker, or a retry topic of another group. Only the broker knows whose messages lie
 * there, so under ACL a page shows no keys or errors of those.
 */
function readsContents(user: User, topic: string, group: string): boolean {
  const isOfOthers = holdsOtherTopics(topic) || (isRetryTopic(topic) && topic !== retryTopic(group));
  return !user.isUnderAcl || (!isOfOthers && user.readsTopic(topic));
}

export function visibleOf(user: User, groups: readonly GroupSnapshot[]): GroupSnapshot[] {
  return groups.filter((each) => user.sees('Group', each.group)).map((each) => visiblePart(user, each));
}

function visiblePart(user: User, whole: GroupSnapshot): GroupSnapshot {
  if (!user.isUnderAcl) return whole;
  const { topics } = withoutHiddenContents(whole, (topic) => readsContents(user, topic, whole.group));
  const parts = topics.filter((part) => user.sees('Topic', part.retryOf ?? part.topic));
  // The number of dead letters belongs to the group, and `doctor` tells it too. Only their page needs a right on a topic.
  const own = { ...whole, topics: parts, ...totalLag(parts) };
  if (parts.length === whole.topics.length) return own;
  return { ...own, retrying: sumBy(parts, ({ retrying = 0 }) => retrying), lagByMinute: undefined };
}

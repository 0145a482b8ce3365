// Filters groups and findings down to what a visitor may see.

import { type GroupSnapshot, withoutHiddenContents } from '../../../broker/index.ts';
import { sumBy, totalLag } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { holdsOtherTopics, isRetryTopic, retryTopic } from '../../../protocol/index.ts';
import type { Problem } from '../api.ts';
import type { Visitor } from './visitor.ts';

export function seesSubjects(visitor: Visitor, { figures: { topic, group } }: Problem): boolean {
  if (group === undefined) return topic === undefined || visitor.sees('Topic', `${topic}`);
  if (!visitor.sees('Group', `${group}`)) return false;
  if (topic === undefined) return true;
  // A finding about a group's messages may quote their keys and errors.
  const sentTo = normalTopicOf(`${topic}`, `${group}`);
  return visitor.sees('Topic', sentTo) && readsContents(visitor, sentTo, `${group}`);
}

/**
 * A group may read a topic of the broker, or a retry topic of another group. Only the broker knows whose messages lie
 * there, so under ACL a page shows no keys or errors of those.
 */
function readsContents(visitor: Visitor, topic: string, group: string): boolean {
  const isOfOthers = holdsOtherTopics(topic) || (isRetryTopic(topic) && topic !== retryTopic(group));
  return !visitor.isUnderAcl || (!isOfOthers && visitor.readsTopic(topic));
}

export function visibleOf(visitor: Visitor, groups: readonly GroupSnapshot[]): GroupSnapshot[] {
  return groups.filter((each) => visitor.sees('Group', each.group)).map((each) => visiblePart(visitor, each));
}

function visiblePart(visitor: Visitor, whole: GroupSnapshot): GroupSnapshot {
  if (!visitor.isUnderAcl) return whole;
  const { topics } = withoutHiddenContents(whole, (topic) => readsContents(visitor, topic, whole.group));
  const parts = topics.filter((part) => visitor.sees('Topic', part.retryOf ?? part.topic));
  // The number of dead letters belongs to the group, and `doctor` tells it too. Only their page needs a right on a topic.
  const own = { ...whole, topics: parts, ...totalLag(parts) };
  if (parts.length === whole.topics.length) return own;
  return { ...own, retrying: sumBy(parts, ({ retrying = 0 }) => retrying), lagByMinute: undefined };
}

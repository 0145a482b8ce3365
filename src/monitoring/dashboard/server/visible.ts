// Filters groups and findings down to what a user may see.

import { type GroupSnapshot, withoutHiddenContents } from '../../../broker/index.ts';
import { sumBy, totalLag } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { holdsOtherTopics, isRetryTopic, retryTopic } from '../../../protocol/index.ts';
import type { Problem } from '../api.ts';
import type { User } from './user.ts';

const NAME = /[%|\w-]+/g;

/** Leaves out the findings about what the user may not see. Others may mention a denied topic, such as a full disk's. */
export function visibleProblems(user: User, problems: readonly Problem[]): Problem[] {
  if (!user.isUnderAcl) return [...problems];
  const masked = (text: string): string => text.replace(NAME, (name) => (isDenied(user, name) ? '(hidden)' : name));
  return problems
    .filter((problem) => seesSubjects(user, problem))
    .map((problem) => {
      const figures = Object.entries(problem.figures).map(([key, value]) => [
        key,
        typeof value === 'string' ? masked(value) : value,
      ]);
      return {
        ...problem,
        text: masked(problem.text),
        advice: masked(problem.advice),
        figures: Object.fromEntries(figures),
      };
    });
}

/** The retry topic of a pop ends with the name of its topic. */
function isDenied(user: User, name: string): boolean {
  const ends = isRetryTopic(name) ? Array.from(name.matchAll(/_/g), ({ index }) => name.slice(index + 1)) : [];
  return [name, ...ends].some((topic) => user.isDeniedByName(topic));
}

function seesSubjects(user: User, { figures: { topic, group } }: Problem): boolean {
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

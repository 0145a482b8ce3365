// Filters groups and findings down to what a visitor may see.

import type { GroupSnapshot } from '../../../broker/index.ts';
import { deadLetterTopic } from '../../../client/index.ts';
import { sumBy, totalLag } from '../../../common/index.ts';
import type { Problem } from '../api.ts';
import type { Visitor } from './visitor.ts';

export function seesSubjects(visitor: Visitor, { figures: { topic, group } }: Problem): boolean {
  return (
    (topic === undefined || visitor.sees('Topic', `${topic}`)) &&
    (group === undefined || visitor.sees('Group', `${group}`))
  );
}

export function visibleOf(visitor: Visitor, groups: readonly GroupSnapshot[]): GroupSnapshot[] {
  return groups.filter((each) => visitor.sees('Group', each.group)).map((each) => visiblePart(visitor, each));
}

function visiblePart(visitor: Visitor, whole: GroupSnapshot): GroupSnapshot {
  if (!visitor.isUnderAcl) return whole;
  const parts = whole.topics.filter((part) => visitor.sees('Topic', part.retryOf ?? part.topic));
  const deadLetters =
    whole.deadLetters > 0 && visitor.sees('Topic', deadLetterTopic(whole.group)) ? whole.deadLetters : 0;
  const deadLettersWaiting = Math.min(deadLetters, whole.deadLettersWaiting ?? deadLetters);
  const own = { ...whole, topics: parts, ...totalLag(parts), deadLetters, deadLettersWaiting };
  if (parts.length === whole.topics.length) return own;
  return { ...own, retrying: sumBy(parts, ({ retrying = 0 }) => retrying), lagByMinute: undefined };
}

// Combines the filters of a group's members.

import { attempt, javaStringHash } from '../../../common/index.ts';
import { PropertyBytes, PropertyTable } from '../../../message/index.ts';
import {
  isTagType,
  MATCH_ALL,
  type SubscriptionData,
  type TagFilter,
  tagFilterOf,
} from '../../../protocol/filter/index.ts';
import { compileExpression, ExpressionFilter } from './expression-filter.ts';

export const MATCH_NONE: TagFilter = { all: false, codes: new Set() };

const { TAGS, RETRY_TOPIC } = PropertyBytes;
const properties = new PropertyTable();

/** A test of the properties `bytes[start, end)` of a record. */
type PropertyTest = (bytes: Uint8Array, start: number, end: number) => boolean;

/** Returns a text that is equal for subscriptions that select the same tags, or have the same expression. */
export function filterKey(data: SubscriptionData): string {
  if (!isTagType(data.expressionType)) return `${data.expressionType} ${data.subString}`;
  const { all, codes } = tagFilterOf(data);
  return all ? '*' : [...codes].sort().join();
}

/** An invalid expression gives MATCH_NONE, since its member gets no messages. */
export function memberFilter(data: SubscriptionData): TagFilter {
  if (isTagType(data.expressionType)) return tagFilterOf(data);
  return attempt(() => new ExpressionFilter(compileExpression(data.expressionType, data.subString))) ?? MATCH_NONE;
}

export function matchesAll({ all, record }: TagFilter): boolean {
  return all && record === undefined;
}

/** Returns the filter that matches what any of `filters` matches. With tags alone, it reads no records. */
export function unionOf(filters: readonly TagFilter[]): TagFilter {
  if (filters.some(matchesAll)) return MATCH_ALL;
  if (filters.every(({ record }) => record === undefined)) {
    return { all: false, codes: new Set(filters.flatMap(({ codes }) => [...codes])) };
  }
  return byProperties((bytes, start, end) => filters.some((filter) => passes(filter, bytes, start, end)));
}

/**
 * Splits the retry topic of a group that pulls. `forOthers` matches the messages that the group wants and one member
 * doesn't, judged by the topic that they came from. `own` matches the rest.
 */
export function splitRetries(filtersOf: (topic: string) => { ofGroup: TagFilter; own: TagFilter } | undefined): {
  forOthers: TagFilter;
  own: TagFilter;
} {
  const isForOthers: PropertyTest = (bytes, start, end) => {
    properties.read(bytes, start, end);
    const filters = filtersOf(properties.get(RETRY_TOPIC) ?? '');
    if (filters === undefined) return false;
    return passes(filters.ofGroup, bytes, start, end) && !passes(filters.own, bytes, start, end);
  };
  return {
    forOthers: byProperties(isForOthers),
    own: byProperties((bytes, start, end) => !isForOthers(bytes, start, end)),
  };
}

export function byProperties(matches: PropertyTest): TagFilter {
  return { ...MATCH_ALL, record: { mayMatch: () => true, matches } };
}

export function passes({ all, codes, record }: TagFilter, bytes: Uint8Array, start: number, end: number): boolean {
  if (!all) {
    properties.read(bytes, start, end);
    if (!codes.has(javaStringHash(properties.get(TAGS) ?? ''))) return false;
  }
  return record?.matches(bytes, start, end) ?? true;
}

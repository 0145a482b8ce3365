// Filters messages by the tag hash in their ConsumeQueue unit. Tags can share a hash, so the client compares the tags
// again. RocketMQ calls this ExpressionMessageFilter#isMatchedByConsumeQueue.

import { SUB_ALL } from '../index.ts';
import type { SubscriptionData } from './subscription-data.ts';

/** The filter that the store applies to a record: to its ext unit's filter bits, and to its property text. */
export interface RecordFilter {
  mayMatch(storeTimestamp: number, bytes: Uint8Array, at: number, length: number): boolean;
  matches(bytes: Uint8Array, start: number, end: number): boolean;
}

/** A unit matches if `all` is set or `codes` has the low 32 bits of its tagsCode. `record` may check further. */
export interface TagFilter {
  readonly all: boolean;
  readonly codes: ReadonlySet<number>;
  readonly record?: RecordFilter | undefined;
}

/** Takes everything. */
export const MATCH_ALL: TagFilter = { all: true, codes: new Set() };

/** Returns the filter of a tag subscription. Make it once per subscription, not per pull. */
export function tagFilterOf(
  subscription: Pick<SubscriptionData, 'subString' | 'codeSet' | 'classFilterMode'>,
): TagFilter {
  if (subscription.subString === SUB_ALL || subscription.classFilterMode) return MATCH_ALL;
  return { all: false, codes: new Set(subscription.codeSet) };
}

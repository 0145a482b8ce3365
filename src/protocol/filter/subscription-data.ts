// A group's subscription to a topic has a tag expression, and the hashes of its tags for matching ConsumeQueue units.
// RocketMQ has this in SubscriptionData and FilterAPI.

import { GantryError, javaStringHash } from '../../common/index.ts';
import { isOnlyBars, SUB_ALL, tagsOf } from '../index.ts';

export interface SubscriptionData {
  readonly topic: string;
  /** The expression as the client wrote it. */
  readonly subString: string;
  readonly tagsSet: readonly string[];
  /** The Java string hashes of the tags. */
  readonly codeSet: readonly number[];
  /** The client's time when the subscription was made, so a larger value is newer. */
  readonly subVersion: number;
  /** The type is TAG or SQL92. */
  readonly expressionType: string;
  readonly classFilterMode: boolean;
}

/** Whether an expression type means filtering by tags. A missing type means tags too. */
export function isTagType(expressionType: string | undefined): boolean {
  return expressionType === undefined || expressionType === '' || expressionType === 'TAG';
}

/**
 * Java trims a tag of control characters and the ASCII space, and JavaScript of all Unicode spaces. Where these differ,
 * both forms count, since an expression doesn't say which client wrote it.
 */
function wantedTags(expression: string): string[] {
  return [...new Set([...tagsOf(expression, javaTrim), ...tagsOf(expression)])];
}

function javaTrim(text: string): string {
  let start = 0;
  let end = text.length;
  while (start < end && text.charCodeAt(start) <= 0x20) start++;
  while (end > start && text.charCodeAt(end - 1) <= 0x20) end--;
  return text.slice(start, end);
}

/**
 * Parses a tag expression: `*`, or tags with `||` between them. Any other type is kept as it is, unparsed.
 * @throws GantryError SUBSCRIPTION (responseCode 23) if a tag expression consists of `||` alone
 */
export function buildSubscription(
  topic: string,
  expression: string | undefined,
  expressionType?: string,
  subVersion = 0,
): SubscriptionData {
  const isTags = isTagType(expressionType);
  const subString = expression || (isTags ? SUB_ALL : '');
  if (isTags && isOnlyBars(subString)) {
    throw new GantryError('SUBSCRIPTION', 'subString split error', { responseCode: 23 });
  }
  const tagsSet = isTags && subString !== SUB_ALL ? wantedTags(subString) : [];
  const codeSet = tagsSet.map(javaStringHash);
  return {
    topic,
    subVersion,
    classFilterMode: false,
    subString,
    tagsSet,
    codeSet,
    expressionType: isTags ? 'TAG' : expressionType!,
  };
}

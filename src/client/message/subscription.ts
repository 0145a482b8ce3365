// Says what a consumer wants of a topic. Brokers filter by the hash of the tag, and the client filters again by the
// tag's text, since two tags may have the same hash. In RocketMQ, see SubscriptionData, FilterAPI and MessageSelector.

import { checkArgument, GantryError, is, isRecord, javaStringHash, type Rule } from '../../common/index.ts';
import { SUB_ALL, tagsOf } from '../../protocol/index.ts';

/**
 * Selects the messages of a topic that a consumer gets.
 * @example consumer.subscribe('orders', MessageSelector.bySql("price > 100 AND region IN ('eu', 'us')"));
 */
export class MessageSelector {
  /** The language of the expression. */
  readonly expressionType: 'TAG' | 'SQL92';
  /** The filter, as it was given. */
  readonly expression: string;

  private constructor(expressionType: 'TAG' | 'SQL92', expression: string) {
    this.expressionType = expressionType;
    this.expression = checkArgument('expression', expression, is.text);
  }

  /** Selects messages by their tag: `TagA || TagB`, or `*` for all. */
  static byTag(expression: string): MessageSelector {
    return new MessageSelector('TAG', expression);
  }

  /** Selects messages by an SQL92 expression over the properties. The broker needs `enablePropertyFilter`. */
  static bySql(expression: string): MessageSelector {
    return new MessageSelector('SQL92', expression);
  }
}

const SELECTOR: Rule = {
  allowed: 'a string such as "*" or "TagA || TagB", or a MessageSelector',
  passes: (value) => typeof value === 'string' || (isRecord(value) && typeof value['expression'] === 'string'),
};

/** A subscription has this form in the JSON of heartbeats. */
export interface SubscriptionData {
  classFilterMode: boolean;
  codeSet: number[];
  expressionType: 'TAG' | 'SQL92';
  subString: string;
  /** The time of the last change. Brokers ignore older entries. */
  subVersion: number;
  tagsSet: string[];
  topic: string;
}

/**
 * Parses `TagA || TagB`. `*` and the empty text select everything. SQL92 expressions are not parsed here.
 * @throws GantryError CONFIG_VALUE for bars without a tag, and for an empty SQL92 expression.
 */
export function parseSubscription(
  topic: string,
  selector: string | MessageSelector,
  version: number,
): SubscriptionData {
  checkArgument('expression', selector, SELECTOR);
  const expression = typeof selector === 'string' ? selector : selector.expression;
  if (typeof selector !== 'string' && isSql(selector)) {
    if (expression.trim() === '') {
      throw new GantryError('CONFIG_VALUE', `the SQL92 expression of the subscription to ${topic} is empty`);
    }
    return {
      classFilterMode: false,
      codeSet: [],
      expressionType: 'SQL92',
      subString: expression,
      subVersion: version,
      tagsSet: [],
      topic,
    };
  }
  const all = expression === SUB_ALL || expression.trim() === '';
  const tags = all ? [] : tagsOf(expression);
  if (!all && tags.length === 0) {
    throw new GantryError('CONFIG_VALUE', `the subscription "${expression}" of ${topic} names no tag`);
  }
  return {
    classFilterMode: false,
    codeSet: [...new Set(tags.map(javaStringHash))],
    expressionType: 'TAG',
    subString: all ? SUB_ALL : expression,
    subVersion: version,
    tagsSet: tags,
    topic,
  };
}

/** The official gRPC client calls the field `type`, and its value for SQL92 is 2. */
function isSql(selector: MessageSelector): boolean {
  const type: unknown = selector.expressionType ?? (selector as { type?: unknown }).type;
  return type === 2 || (typeof type === 'string' && /^SQL(92)?$/i.test(type));
}

export function wantsTag(subscription: SubscriptionData, tags: string | undefined): boolean {
  return subscription.tagsSet.length === 0 || (tags !== undefined && subscription.tagsSet.includes(tags));
}

/** Returns whether a single tag was probably meant as several, as in `paid,shipped`. */
export function looksLikeTagList(tag: string): boolean {
  return /[,;|]/.test(tag);
}

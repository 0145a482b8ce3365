// Filters by SQL92 expression, in the form that the store and waiting pulls use. RocketMQ has this in
// ExpressionMessageFilter and ExpressionForRetryMessageFilter.

import { GantryError } from '../../../common/index.ts';
import { parsePropertyBytes } from '../../../message/index.ts';
import {
  type BloomFilterData,
  hasBits,
  type RecordFilter,
  Sql92Filter,
  type TagFilter,
} from '../../../protocol/filter/index.ts';

const NO_CODES: ReadonlySet<number> = new Set();
/** This property names the original topic of a retried message. */
const RETRY_TOPIC = 'RETRY_TOPIC';

/** The only type of expression besides tags. */
export const SQL92 = 'SQL92';

/**
 * An expression may have this many characters. One of this length takes a few ms to compile, and all other work waits
 * meanwhile.
 */
export const MAX_EXPRESSION_LENGTH = 32_768;

/**
 * Compiles an expression.
 * @throws GantryError SUBSCRIPTION (responseCode 23) for an unknown type, an invalid expression, or one longer than
 * `maxLength`. RocketMQ has no length limit.
 */
export function compileExpression(
  type: string,
  expression: string,
  maxLength: number = MAX_EXPRESSION_LENGTH,
): Sql92Filter {
  if (type === SQL92) {
    if (expression.length <= maxLength) return new Sql92Filter(expression);
    const text = `the SQL92 expression has ${expression.length} characters, the limit is ${maxLength}`;
    throw new GantryError('SUBSCRIPTION', text, { responseCode: 23 });
  }
  throw new GantryError('SUBSCRIPTION', `there is no filter of type ${type}`, { responseCode: 23 });
}

/** Expressions compiled in advance, by `preparedKey`. An Error says why one is invalid. */
export type Prepared = ReadonlyMap<string, Sql92Filter | Error>;

export function preparedKey(type: string, expression: string): string {
  return `${type}\u0000${expression}`;
}

/** Filters by one expression: that of a group, or one that came with a pull. */
export class ExpressionFilter implements TagFilter, RecordFilter {
  readonly all = true;
  readonly codes: ReadonlySet<number> = NO_CODES;
  readonly record: RecordFilter = this;
  readonly #program: Sql92Filter;
  readonly #bornTime: number;
  readonly #bits: BloomFilterData | undefined;

  /**
   * @param bornTime from this time on, messages have filter bits for the group
   * @param bits the group's bits; undefined if filter bits must not be used
   */
  constructor(program: Sql92Filter, bornTime = 0, bits?: BloomFilterData) {
    this.#program = program;
    this.#bornTime = bornTime;
    this.#bits = bits;
  }

  mayMatch(storeTimestamp: number, bytes: Uint8Array, at: number, length: number): boolean {
    const bits = this.#bits;
    if (bits === undefined || storeTimestamp <= this.#bornTime || length * 8 !== bits.bitNum) return true;
    return hasBits(bytes, at, bits.bitPos);
  }

  matches(bytes: Uint8Array, start: number, end: number): boolean {
    return this.#program.matches(bytes, start, end);
  }
}

/**
 * The filter for a retry topic if `filterSupportRetry` is on. A message must pass the tags and filter bits of the
 * subscription to the retry topic, which usually accepts everything. Its properties must then match the group's filter
 * for its original topic.
 */
export class RetryFilter implements TagFilter, RecordFilter {
  readonly all: boolean;
  readonly codes: ReadonlySet<number>;
  readonly record: RecordFilter = this;
  readonly #own: TagFilter;
  readonly #ofTopic: (topic: string) => RecordFilter | undefined;

  /**
   * @param own the filter for the retry topic itself
   * @param ofTopic returns the group's filter for another topic
   */
  constructor(own: TagFilter, ofTopic: (topic: string) => RecordFilter | undefined) {
    this.all = own.all;
    this.codes = own.codes;
    this.#own = own;
    this.#ofTopic = ofTopic;
  }

  mayMatch(storeTimestamp: number, bytes: Uint8Array, at: number, length: number): boolean {
    return this.#own.record?.mayMatch(storeTimestamp, bytes, at, length) ?? true;
  }

  matches(bytes: Uint8Array, start: number, end: number): boolean {
    const topic = parsePropertyBytes(bytes, start, end).get(RETRY_TOPIC);
    const filter = topic === undefined ? undefined : this.#ofTopic(topic);
    return filter === undefined || filter.matches(bytes, start, end);
  }
}

// The delayed retries of one JobTable, as rows of numbers in the order of their offsets. A long outage leaves millions
// of them, so a DelayedRetry object exists only while somebody looks at its row.

import { textHash } from '../../../common/index.ts';
import type { SharedTexts } from '../popped/shared-texts.ts';
import { type DelayedRetry, Place } from './job.ts';
import { SortedRows } from './sorted-rows.ts';

/** Where each number lies in a row. The id of the record takes three numbers. */
const Column = { KEY: 0, DUE: 1, SINCE: 2, SLOT: 3, BORN: 4, FAILURES: 5, ID_HASH: 6, BITS: 7, RECORD_ID: 8 } as const;
const WIDTH = 11;
/** The key of a row is its offset and then its delay level. `BITS` has the Bloom filter of the keys, and then flags. */
const LEVELS = 4096;
const HAS_RECORD_ID = 1;
const HAS_TIMER_ID = 2;
const FLAGS = 4;

/** A key of the index is one of these hashes, and then the low 32 bits of the row's offset. */
const INDEX_HASHES = 2 ** 21;
const OFFSETS = 2 ** 32;

/** A timer id has this form, and so fits into three numbers. Another id is kept as a text. */
const PACKABLE_ID = /^[\dA-F]{32}$/;
const ID_DIGITS = [11, 11, 10] as const;

/** The value of a row is its last error, unless the id of its record is a text too. */
type Texts = string | undefined | { readonly lastError: string | undefined; readonly recordId: string };

/** The fields that tell a retry in the timer from all others, whatever its offset. */
type Identity = Pick<DelayedRetry, 'bornMs' | 'dueMs' | 'hasTimerId' | 'recordId'>;

/** Returns whether a retry has already been delivered to its retry topic. */
export type IsDelivered = (level: number, queueOffset: number, dueMs: number) => boolean;

/** The number of retries, and the earliest born time of their messages, which is Infinity if there are none. */
export interface RetrySummary {
  readonly count: number;
  readonly oldestBornMs: number;
}

export class RetryRows {
  readonly #texts: SharedTexts;
  readonly #rows = new SortedRows<Texts>(WIDTH);
  /** Has the offset of each retry in the timer that has an id, so that the retry can be found by its `Identity`. */
  readonly #index = new SortedRows<number>();

  constructor(texts: SharedTexts) {
    this.#texts = texts;
  }

  get size(): number {
    return this.#rows.size;
  }

  /** During a long wait the timer stores a retry again, at a new offset. The new record then replaces the old. */
  add(retry: DelayedRetry): void {
    const { dueMs, hasTimerId, keyBits, level, queueOffset, recordId } = retry;
    this.delete(retry);
    // A truncation of the log frees offsets, which the next retries get.
    const former = this.#at(level, queueOffset);
    if (former !== undefined) this.#deleteRow(former);
    const bits = keyBits * FLAGS + (recordId === undefined ? 0 : HAS_RECORD_ID) + (hasTimerId ? HAS_TIMER_ID : 0);
    const numbers = [dueMs, retry.sinceMs, retry.slotMs, retry.bornMs, retry.failures, retry.idHash, bits];
    const lastError = retry.lastError === undefined ? undefined : this.#texts.hold(retry.lastError);
    const isText = recordId !== undefined && !PACKABLE_ID.test(recordId);
    const texts = isText ? { lastError, recordId: this.#texts.hold(recordId) } : lastError;
    this.#rows.set(keyOf(level, queueOffset), texts, numbers.concat(packed(recordId ?? '')));
    if (recordId !== undefined) this.#index.set(indexKeyOf(retry), queueOffset);
  }

  delete(retry: DelayedRetry): void {
    const own = this.#own(retry);
    if (own !== undefined) this.#deleteRow(own);
  }

  has(retry: DelayedRetry): boolean {
    return this.#own(retry) !== undefined;
  }

  /** Yields the retries from an offset on whose `isDelivered` equals `areDelivered`. The table may change meanwhile. */
  from(queueOffset: number, isDelivered: IsDelivered, areDelivered = false): Iterable<DelayedRetry> {
    return this.#rows.map(keyOf(0, queueOffset), (numbers, at, texts) =>
      isDeliveredRow(isDelivered, numbers, at) === areDelivered ? new RowRetry(numbers, at, texts) : undefined,
    );
  }

  /** Returns the retries that have this timer id, whenever they are due. */
  withTimerId(recordId: string): DelayedRetry[] {
    const retries = this.#withIndexHash(indexHashOf({ recordId, hasTimerId: true, bornMs: 0, dueMs: 0 }));
    return retries.filter((retry) => retry.hasTimerId && retry.recordId === recordId);
  }

  #withIndexHash(hash: number): DelayedRetry[] {
    const retries: DelayedRetry[] = [];
    this.#index.scan(hash * OFFSETS, (keys, at, queueOffset) => {
      if (keys[at]! >= (hash + 1) * OFFSETS) return false;
      retries.push(this.#at(0, queueOffset)!);
      return true;
    });
    return retries;
  }

  /** Returns the retries of the messages whose ids have these hashes. This looks at every row. */
  withIdHashes(hashes: ReadonlySet<number>): DelayedRetry[] {
    const found: DelayedRetry[] = [];
    this.#rows.scan(0, (numbers, at, texts) => {
      if (hashes.has(numbers[at + Column.ID_HASH]!)) found.push(new RowRetry(numbers, at, texts));
      return true;
    });
    return found;
  }

  /** Counts the retries that have not been delivered. */
  summary(isDelivered: IsDelivered): RetrySummary {
    const summary = { count: 0, oldestBornMs: Number.POSITIVE_INFINITY };
    this.#rows.scan(0, (numbers, at) => {
      if (isDeliveredRow(isDelivered, numbers, at)) return true;
      summary.count++;
      summary.oldestBornMs = Math.min(summary.oldestBornMs, numbers[at + Column.BORN]!);
      return true;
    });
    return summary;
  }

  #own(retry: DelayedRetry): DelayedRetry | undefined {
    if (retry.recordId !== undefined)
      return this.#withIndexHash(indexHashOf(retry)).find((one) => isSameInTimer(one, retry));
    const found = this.#at(retry.level, retry.queueOffset);
    return found?.recordId === undefined ? found : undefined;
  }

  #at(level: number, queueOffset: number): DelayedRetry | undefined {
    const key = keyOf(level, queueOffset);
    let found: DelayedRetry | undefined;
    this.#rows.scan(key, (numbers, at, texts) => {
      if (numbers[at] === key) found = new RowRetry(numbers, at, texts);
      return false;
    });
    return found;
  }

  #deleteRow(retry: DelayedRetry): void {
    const key = keyOf(retry.level, retry.queueOffset);
    const texts = this.#rows.get(key);
    if (typeof texts === 'object') this.#texts.release(texts.recordId);
    if (retry.lastError !== undefined) this.#texts.release(retry.lastError);
    if (retry.recordId !== undefined) this.#index.delete(indexKeyOf(retry));
    this.#rows.delete(key);
  }
}

/** A copy of a row. Most readers don't need the id of the record, so its text is built on demand. */
class RowRetry implements DelayedRetry {
  readonly place = Place.DELAYED;
  readonly level: number;
  readonly queueOffset: number;
  readonly dueMs: number;
  readonly sinceMs: number;
  readonly slotMs: number;
  readonly bornMs: number;
  readonly failures: number;
  readonly idHash: number;
  readonly keyBits: number;
  readonly hasTimerId: boolean;
  readonly lastError: string | undefined;
  #recordId: string | readonly number[] | undefined;

  constructor(numbers: readonly number[], at: number, texts: Texts) {
    const flags = numbers[at + Column.BITS]! % FLAGS;
    this.level = numbers[at + Column.KEY]! % LEVELS;
    this.queueOffset = Math.floor(numbers[at + Column.KEY]! / LEVELS);
    this.dueMs = numbers[at + Column.DUE]!;
    this.sinceMs = numbers[at + Column.SINCE]!;
    this.slotMs = numbers[at + Column.SLOT]!;
    this.bornMs = numbers[at + Column.BORN]!;
    this.failures = numbers[at + Column.FAILURES]!;
    this.idHash = numbers[at + Column.ID_HASH]!;
    this.keyBits = Math.floor(numbers[at + Column.BITS]! / FLAGS);
    this.hasTimerId = (flags & HAS_TIMER_ID) !== 0;
    this.lastError = typeof texts === 'object' ? texts.lastError : texts;
    if (typeof texts === 'object') this.#recordId = texts.recordId;
    else if (flags & HAS_RECORD_ID) this.#recordId = numbers.slice(at + Column.RECORD_ID, at + WIDTH);
  }

  get recordId(): string | undefined {
    if (typeof this.#recordId === 'object') this.#recordId = unpacked(this.#recordId);
    return this.#recordId;
  }
}

function keyOf(level: number, queueOffset: number): number {
  return queueOffset * LEVELS + level;
}

function isDeliveredRow(isDelivered: IsDelivered, numbers: readonly number[], at: number): boolean {
  const queueOffset = Math.floor(numbers[at + Column.KEY]! / LEVELS);
  return isDelivered(numbers[at + Column.KEY]! - queueOffset * LEVELS, queueOffset, numbers[at + Column.DUE]!);
}

/**
 * The id alone is not enough. When RocketMQ or release 0.9.0 stores the next retry of a message, that record inherits
 * the timer id of the previous retry. And a producer can give one id to messages of different born times.
 */
function isSameInTimer(a: Identity, b: Identity): boolean {
  if (!Object.is(a.dueMs, b.dueMs) || a.hasTimerId !== b.hasTimerId) return false;
  return (a.hasTimerId || a.bornMs === b.bornMs) && a.recordId === b.recordId;
}

/** Returns whether two records are the same retry. */
export function isSameRetry(a: DelayedRetry, b: DelayedRetry): boolean {
  return a.recordId === undefined ? a.level === b.level && a.queueOffset === b.queueOffset : isSameInTimer(a, b);
}

function indexHashOf({ bornMs, dueMs, hasTimerId, recordId }: Identity): number {
  return textHash(hasTimerId ? recordId! : `${recordId} ${bornMs} ${dueMs}`) % INDEX_HASHES;
}

function indexKeyOf(retry: DelayedRetry): number {
  return indexHashOf(retry) * OFFSETS + (retry.queueOffset % OFFSETS);
}

function packed(id: string): number[] {
  if (!PACKABLE_ID.test(id)) return [0, 0, 0];
  return [id.slice(0, 11), id.slice(11, 22), id.slice(22)].map((digits) => Number.parseInt(digits, 16));
}

function unpacked(words: readonly number[]): string {
  const parts = words.map((word, at) => word.toString(16).padStart(ID_DIGITS[at]!, '0'));
  return parts.join('').toUpperCase();
}

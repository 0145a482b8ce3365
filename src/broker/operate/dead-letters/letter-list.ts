// Counts the selected dead letters by their error, and collects one page of them. A page starts after the rank of the
// previous page's last letter, as a page of jobs does.

import { ownText } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { type BrokerJobs, ErrorCounts } from '../../../protocol/index.ts';
import { shownKeyOf } from '../../consume/popped/key-names.ts';
import { MAX_LISTED_KEY_CHARS, TIME_DIGITS } from '../jobs/job-page.ts';

/** The time of the newest letter is kept for at most this many kinds of errors. */
const MAX_TIMED_KINDS = 10_000;

export class LetterCounts {
  count = 0;
  readonly #errors = new ErrorCounts();
  /** The store time of the newest letter, by the kind that its error had then. Kinds are merged as more errors come. */
  readonly #lastMs = new Map<string | undefined, number>();
  #last: { readonly error: string | undefined; readonly kind: string | undefined } | undefined;

  add({ properties, storeTimestamp }: StoredMessage): void {
    const error = properties.get(PropertyName.LAST_ERROR) || undefined;
    const isNew = this.#last === undefined || this.#last.error !== error;
    const kept = isNew ? error && ownText(error) : this.#last!.error;
    this.count++;
    this.#errors.add(kept, 1);
    if (isNew) this.#last = { error: kept, kind: kept && this.#errors.kindOf(kept) };
    const { kind } = this.#last!;
    if (this.#lastMs.size < MAX_TIMED_KINDS || this.#lastMs.has(kind)) this.#lastMs.set(kind, storeTimestamp);
  }

  get errors(): BrokerJobs['errors'] {
    const lastMs = new Map<string | undefined, number>();
    for (const [then, atMs] of this.#lastMs) {
      const kind = then && this.#errors.kindOf(then);
      lastMs.set(kind, Math.max(atMs, lastMs.get(kind) ?? 0));
    }
    return this.#errors.list().map((kind) => ({ ...kind, lastMs: lastMs.get(kind.error) }));
  }
}

export class LetterPage {
  readonly #brokerName: string;
  readonly #size: number;
  readonly #after: string;
  #first: BrokerJobs['jobs'] = [];
  /** Once the page is full, this is the rank of its last letter. */
  #lastRank: string | undefined;

  constructor(brokerName: string, size: number, after: string) {
    this.#brokerName = brokerName;
    this.#size = size;
    this.#after = after;
  }

  /** `topic` is the topic to which the letter was sent, and `isOrdered` says whether the group pops it in order. */
  offer(letter: StoredMessage, topic: string, isOrdered: boolean): void {
    if (this.#size === 0) return;
    const { properties, queueId, queueOffset, storeTimestamp } = letter;
    const padded = (value: number): string => String(value).padStart(TIME_DIGITS, '0');
    const rank = `${padded(storeTimestamp)},${this.#brokerName},dead,${queueId},${padded(queueOffset)}`;
    if (rank <= this.#after || rank > (this.#lastRank ?? rank)) return;
    // A slice of the properties would keep all of them in memory.
    const own = (text: string | undefined): string | undefined => (text ? ownText(text) : undefined);
    this.#first.push({
      rank,
      record: { topic: letter.topic, queueId, queueOffset, exactId: letter.offsetMessageId },
      topic: ownText(topic),
      brokerName: this.#brokerName,
      state: 'dead',
      dueMs: storeTimestamp,
      msgId: own(letter.messageId),
      key: own(shownKeyOf(properties, MAX_LISTED_KEY_CHARS)),
      // An ordered job is retried in its place, so the letter that its consumer sends back always says 1.
      attempt: isOrdered && letter.reconsumeTimes === 1 ? undefined : letter.reconsumeTimes,
      lastError: own(properties.get(PropertyName.LAST_ERROR)),
    });
    if (this.#first.length >= 2 * this.#size) this.#lastRank = this.#shorten().at(-1)!.rank;
  }

  jobs(withRecords: boolean): BrokerJobs['jobs'] {
    return this.#shorten().map((job) => (withRecords ? job : { ...job, record: undefined }));
  }

  #shorten(): BrokerJobs['jobs'] {
    this.#first = this.#first.sort((a, b) => (a.rank < b.rank ? -1 : 1)).slice(0, this.#size);
    return this.#first;
  }
}

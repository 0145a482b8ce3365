// Remembers which messages of a queue pass a group's filter, so that each message is examined only once. It lists the
// first matches. Behind them it only counts those of a tag filter, which needs no record. For the rest, the same
// proportion of matches is assumed. RocketMQ's estimateMessageCount takes a new sample each time.

import { type Clock, SharedRun, TimeSlice } from '../../../common/index.ts';
import { GetResult, type MessageStore, type TagFilter } from '../../../store/index.ts';

/**
 * An SQL92 filter has to read records, perhaps from disk, so only a small sample of messages is used to estimate how
 * many match.
 */
const MAX_SQL_SCAN = 1000;
const MAX_SQL_MATCHES = 250;
/**
 * While no message has matched the group's filter, one call of `extend` examines up to this many times the usual number
 * of messages, if the messages are on the local disk. The next call continues the search.
 */
const MAX_EMPTY_SAMPLES = 50;

/** One call of `extend` counts the tags of at most so many messages, which is 10 MB of a ConsumeQueue. */
const MAX_COUNTED = 500_000;

export class FilterScan {
  readonly filter: TagFilter;
  readonly #running = new SharedRun<void>();
  /** The range of offsets that has been examined, and the ascending offsets of the matching messages in it. */
  #from = 0;
  #to = 0;
  #matches: number[] = [];
  /** The matches from `#to` up to `#countedTo` are counted, but not listed. */
  #countedTo = 0;
  #counted = 0;

  constructor(filter: TagFilter) {
    this.filter = filter;
  }

  /** Returns the first offset from `offset` on that is not known to be filtered out. */
  firstWanted(offset: number): number {
    if (offset < this.#from || offset >= this.#to) return offset;
    return this.#matches.find((match) => match >= offset) ?? this.#to;
  }

  /**
   * Counts the matching messages from `from` up to, but not including, `to`. The unexamined part is estimated. The
   * result is 0 only if it is certain that no message matches.
   */
  count(from: number, to: number): number {
    const { found, unknown } = this.#known(from, to);
    if (unknown === 0) return found;
    const examined = this.#countedTo - this.#from;
    const share = examined > 0 ? (this.#matches.length + this.#counted) / examined : 1;
    return Math.max(1, found + Math.round(share * unknown));
  }

  isEstimate(from: number, to: number): boolean {
    return this.#known(from, to).unknown > 0;
  }

  /** Returns the known matches of a range, and for how many of its messages it is unknown whether they match. */
  #known(from: number, to: number): { found: number; unknown: number } {
    const hasCounted = from <= this.#to && to >= this.#countedTo;
    const examined = Math.max(0, Math.min(to, hasCounted ? this.#countedTo : this.#to) - Math.max(from, this.#from));
    const listed = this.#matches.filter((match) => from <= match && match < to).length;
    return { found: listed + (hasCounted ? this.#counted : 0), unknown: Math.max(0, to - from - examined) };
  }

  /**
   * Applies the group's filter to a sample of the queue's messages from `offset` on, and remembers which match.
   * @throws GantryError IO
   */
  extend(clock: Clock, store: MessageStore, topic: string, queueId: number, offset: number): Promise<void> {
    return this.#running.run(async () => {
      this.#dropBefore(offset);
      const { filter } = this;
      const isSql = filter.record !== undefined;
      const sample = Math.min(store.config.maxConsumeQueueScan, isSql ? MAX_SQL_SCAN : Infinity);
      const maxMatches = Math.min(store.config.sampleCountThreshold, isSql ? MAX_SQL_MATCHES : Infinity);
      const searchEnd = this.#to + sample * (this.#to < store.older.localMin(topic, queueId) ? 1 : MAX_EMPTY_SAMPLES);
      const end = store.maxOffsetInQueue(topic, queueId);
      const isEnough = (): boolean =>
        this.#matches.length === 0
          ? this.#to >= searchEnd
          : this.#matches.length >= maxMatches || this.#to - this.#matches[0]! >= sample;
      const slice = new TimeSlice(clock);
      let result: GetResult | undefined;
      const select = async (at: number): Promise<GetResult> => {
        if (slice.step()) await slice.next();
        result ??= new GetResult();
        const request = { topic, queueId, offset: at, maxMessages: result.sizes.length, maxBytes: 2 ** 30, filter };
        await store.cursor(result).select(request);
        return result;
      };
      while (this.#to < end && !isEnough()) {
        const selected = await select(this.#to);
        if (selected.nextBeginOffset <= this.#to) return;
        this.#take(selected);
      }
      const isLimited = store.isGiven('maxConsumeQueueScan') || store.isGiven('sampleCountThreshold');
      // Until a match is listed, the search for the first has had its effort.
      if (isSql || isLimited || this.#matches.length === 0 || this.#to < store.older.localMin(topic, queueId)) return;
      for (const last = Math.min(end, this.#countedTo + MAX_COUNTED); this.#countedTo < last;) {
        const from = this.#countedTo;
        const selected = await select(from);
        if (selected.nextBeginOffset <= from) return;
        this.#counted += matchesIn(selected, from).length;
        this.#countedTo = selected.nextBeginOffset;
      }
    });
  }

  #take(result: GetResult): void {
    for (const offset of matchesIn(result, this.#to)) {
      this.#matches.push(offset);
      if (offset < this.#countedTo) this.#counted--;
    }
    this.#to = result.nextBeginOffset;
    if (this.#to >= this.#countedTo) [this.#countedTo, this.#counted] = [this.#to, 0];
  }

  /**
   * Forgets the matches before `offset`. The range of non-matching messages just before `offset` is still remembered,
   * because retention may still ask whether the group wants them.
   */
  #dropBefore(offset: number): void {
    if (offset < this.#from || offset > this.#to) {
      [this.#from, this.#to, this.#matches] = [offset, offset, []];
      [this.#countedTo, this.#counted] = [offset, 0];
      return;
    }
    const last = this.#matches.findLastIndex((match) => match < offset);
    if (last >= 0) this.#from = this.#matches.splice(0, last + 1)[last]! + 1;
  }
}

/**
 * A result does not say how many messages each batch record has. So if it contains batches, every offset that the read
 * has covered counts as a match.
 */
function matchesIn({ batched, count, nextBeginOffset, queueOffsets }: GetResult, from: number): number[] {
  if (batched > 0) return Array.from({ length: nextBeginOffset - from }, (_, at) => from + at);
  return Array.from({ length: count }, (_, at) => queueOffsets[at]!);
}

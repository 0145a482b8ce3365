// Remembers which messages of a queue pass a group's filter, so that each message is examined only once. Outside the
// examined range, the same proportion of matches is assumed. RocketMQ's estimateMessageCount takes a new sample each
// time.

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

export class FilterScan {
  readonly filter: TagFilter;
  readonly #running = new SharedRun<void>();
  /** The range of offsets that has been examined, and the ascending offsets of the matching messages in it. */
  #from = 0;
  #to = 0;
  #matches: number[] = [];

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
    const examined = Math.max(0, Math.min(to, this.#to) - Math.max(from, this.#from));
    const found = this.#matches.filter((match) => from <= match && match < to).length;
    if (examined >= to - from) return found;
    const share = this.#to > this.#from ? this.#matches.length / (this.#to - this.#from) : 1;
    return Math.max(1, found + Math.round(share * (to - from - examined)));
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
      while (this.#to < end && !isEnough()) {
        result ??= new GetResult();
        const request = {
          topic,
          queueId,
          offset: this.#to,
          maxMessages: result.sizes.length,
          maxBytes: 2 ** 30,
          filter,
        };
        await store.cursor(result).select(request);
        if (result.nextBeginOffset <= this.#to) return;
        this.#take(result);
        if (slice.step()) await slice.next();
      }
    });
  }

  #take({ batched, count, nextBeginOffset, queueOffsets }: GetResult): void {
    // A result does not say how many messages each batch record has. So if it contains batches, every offset that the
    // read has covered counts as a match.
    if (batched > 0) for (let offset = this.#to; offset < nextBeginOffset; offset++) this.#matches.push(offset);
    else for (let i = 0; i < count; i++) this.#matches.push(queueOffsets[i]!);
    this.#to = nextBeginOffset;
  }

  /**
   * Forgets the matches before `offset`. The range of non-matching messages just before `offset` is still remembered,
   * because retention may still ask whether the group wants them.
   */
  #dropBefore(offset: number): void {
    if (offset < this.#from || offset > this.#to) {
      [this.#from, this.#to, this.#matches] = [offset, offset, []];
      return;
    }
    const last = this.#matches.findLastIndex((match) => match < offset);
    if (last >= 0) this.#from = this.#matches.splice(0, last + 1)[last]! + 1;
  }
}

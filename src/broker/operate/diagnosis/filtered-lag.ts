// Estimates how much of a group's lag passes its filter, for the metrics. The first unread messages of a queue are
// searched as a pull would search them, and their share of matches is assumed for the rest. RocketMQ calls this
// estimateMessageCount.

import { GantryError, TimeSlice, totalLag } from '../../../common/index.ts';
import { GetResult, type TagFilter } from '../../../store/index.ts';
import { repeated } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { KeptFilters } from '../../state/filter/kept-filters.ts';
import type { GroupSnapshot, QueueLag, TopicLag } from './types.ts';

type Context = Pick<BrokerContext, 'clock' | 'config' | 'consumers' | 'groups' | 'store' | 'watch'>;

/**
 * An SQL92 filter has to read records, perhaps from disk, so its sample is small. RocketMQ looks only at filter bits,
 * and without them counts every message.
 */
const MAX_SQL_SCAN = 1000;
const MAX_SQL_MATCHES = 250;

export class FilteredLag {
  readonly #context: Context;
  readonly #filters = new KeptFilters();
  readonly #slice: TimeSlice;

  constructor(context: Context) {
    this.#context = context;
    this.#slice = new TimeSlice(context.clock);
  }

  /** Returns the groups with their counts replaced by estimates, if `estimateAccumulation` is on. */
  async of(groups: readonly GroupSnapshot[]): Promise<readonly GroupSnapshot[]> {
    if (!this.#context.config.estimateAccumulation) return groups;
    const estimated: GroupSnapshot[] = [];
    const slice = new TimeSlice(this.#context.clock);
    for (const group of groups) {
      if (slice.step()) await slice.next();
      const topics: TopicLag[] = [];
      for (const topic of group.topics) topics.push(await this.#topicLag(group, topic));
      const isSame = topics.every((topic, i) => topic === group.topics[i]);
      estimated.push(isSame ? group : { ...group, topics, ...totalLag(topics) });
    }
    return estimated;
  }

  async #topicLag({ group, mode }: GroupSnapshot, lag: TopicLag): Promise<TopicLag> {
    if (lag.lag === 0 || lag.isRetry || lag.isLite) return lag;
    try {
      const filter = this.#filterOf(group, lag.topic);
      if (filter === undefined || (filter.all && filter.record === undefined)) return lag;
      const queues: QueueLag[] = [];
      for (const queue of lag.queues) {
        const [{ topic }, { queueId }] = [lag, queue];
        // If the queue can't be read in time, all of its messages count.
        const count = async (offset: number, to: number): Promise<number> =>
          (await this.#context.watch.learn(() => this.#count(topic, queueId, offset, to, filter), {
            topic,
            queueId,
            offset,
          })) ?? to - offset;
        const next = queue.maxOffset - queue.ready;
        const ready = await count(next, queue.maxOffset);
        // For pops, `inFlight` counts the messages that were really handed out, so it needs no estimate.
        const inFlight = mode === 'pop' ? queue.inFlight : await count(next - queue.inFlight, next);
        queues.push({ ...queue, ready, inFlight, lag: ready + inFlight });
      }
      return { ...lag, queues, ...totalLag(queues) };
    } catch (error) {
      // With an invalid expression, all messages count.
      if (error instanceof GantryError) return lag;
      throw error;
    }
  }

  #filterOf(group: string, topic: string): TagFilter | undefined {
    const { config, consumers, groups } = this.#context;
    if (config.useStaticSubscription) {
      const stored = groups.find(group)?.subscriptionDataSet?.find((one) => one.topic === topic);
      return stored && this.#filters.of(topic, stored.expression, stored.expressionType);
    }
    const live = consumers.subscription(group, topic)?.data;
    return live && this.#filters.of(topic, live.subString, live.expressionType);
  }

  /** Estimates the matches from the offset `from` up to, but not including, `to`. A short range is counted exactly. */
  async #count(topic: string, queueId: number, from: number, to: number, filter: TagFilter): Promise<number> {
    if (from >= to) return 0;
    const { store } = this.#context;
    const isSql = filter.record !== undefined;
    const maxScan = Math.min(store.config.maxConsumeQueueScan, isSql ? MAX_SQL_SCAN : Infinity);
    const maxMatches = Math.min(store.config.sampleCountThreshold, isSql ? MAX_SQL_MATCHES : Infinity);
    const result = new GetResult();
    const request = { topic, queueId, offset: from, maxMessages: result.sizes.length, maxBytes: 2 ** 30, filter };
    let matches = 0;
    do {
      if (this.#slice.step()) await this.#slice.next();
      await repeated((ready) => store.select(request, result, ready));
      if (result.nextBeginOffset <= request.offset) break;
      for (let i = 0; i < result.count; i++) if (result.queueOffsets[i]! < to) matches++;
      matches += result.batched;
      request.offset = Math.min(to, result.nextBeginOffset);
    } while (request.offset < to && request.offset - from < maxScan && matches < maxMatches);
    const scanned = request.offset - from;
    return scanned === 0 ? to - from : Math.round(Math.min(1, matches / scanned) * (to - from));
  }
}

// Counts a group's unconsumed messages in a queue: the messages that match its subscription and that it has not
// finished. Lag, findings, metrics, drains and the record of losses all use this class.

import { attempt, type Clock } from '../../../common/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { dlqTopic, isLightQueue, isRetryTopic, REPLAY_GROUP_PREFIX } from '../../../protocol/index.ts';
import type { MessageStore, TagFilter } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { ConsumptionTables } from '../dependencies.ts';
import { KeptFilters } from '../filter/kept-filters.ts';
import { matchesAll, unionOf } from '../filter/member-filters.ts';
import type { Subscription } from '../offset/group-history.ts';
import { lastPull } from '../offset/group-positions.ts';
import type { ReplayedLetters } from '../offset/replayed-letters.ts';
import { FilterScan } from './filter-scan.ts';
import type { Subscriptions } from './subscriptions.ts';

interface Dependencies extends Pick<ConsumptionTables, 'groups' | 'offsets'> {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly store: MessageStore;
  readonly consumers: ConsumerManager;
  readonly subscriptions: Subscriptions;
  readonly replayed: ReplayedLetters;
  /**
   * Returns the state of a queue's sharding keys, if the group is ordered by key. Such a group also finishes messages
   * beyond its offset, so the offset alone would overstate its lag.
   */
  readonly keysOf: (queue: GroupQueue) => ScannedKeys | undefined;
}

interface ScannedKeys {
  readonly scanned: number;
  unfinishedBetween(from: number, to: number): number;
}

export interface GroupQueue {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
}

export interface Unconsumed {
  /** The offset of the first unconsumed message, or the end of the range if there is none. */
  readonly first: number;
  /** The number of unconsumed messages. It is 0 only if there are certainly none. */
  readonly count: number;
  /** This is set if the group's filter has not been applied to all of them. */
  readonly isEstimate?: true;
}

interface Scans {
  /**
   * A cache key that combines the group's filter expressions and the settings for the sample size. When it changes, the
   * cached filter results are discarded.
   */
  readonly key: string;
  readonly filter: TagFilter;
  readonly byQueue: Map<number, FilterScan>;
}

export class UnconsumedMessages {
  readonly #deps: Dependencies;
  readonly #filters = new KeptFilters();
  /**
   * Caches which messages match the filter, for each group and topic. The key is the GroupOffsets object of that group
   * and topic, so the results are freed when the group's offsets are deleted.
   */
  #scans = new WeakMap<object, Scans>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.store.watchLog({
      truncated: () => {
        this.#scans = new WeakMap();
      },
    });
  }

  /**
   * Returns a group's unconsumed messages from the offset `from` up to, but not including, `to`. Nothing is read from
   * the store, so a message counts as matching until a pull or `examine` has applied the filter. Messages that
   * unordered pops have delivered are not included, because PendingMessages tracks them.
   */
  between(queue: GroupQueue, from: number, to: number): Unconsumed {
    if (from >= to || !this.#deps.subscriptions.isSubscribed(queue.group, queue.topic)) return { first: to, count: 0 };
    const scan = this.#scanOf(queue);
    const start = Math.max(from, this.#positionOf(queue, scan !== undefined));
    const keys = this.#deps.keysOf(queue);
    if (keys !== undefined && start < keys.scanned) {
      const open = keys.unfinishedBetween(start, to);
      const rest = this.between(queue, keys.scanned, to);
      return open === 0 ? rest : { ...rest, first: start, count: open + rest.count };
    }
    const first = Math.min(to, scan?.firstWanted(start) ?? start);
    return {
      first,
      count:
        scan?.count(first, to) ?? to - first - this.#deps.store.older.gapsIn(queue.topic, queue.queueId, first, to),
      ...(scan?.isEstimate(first, to) && { isEstimate: true }),
    };
  }

  /** Counts a group's dead letters that are not replayed or dropped, from `from` up to, but not including, `to`. */
  deadLetters(group: string, queueId: number, from: number, to: number): Unconsumed {
    const replayedTo = this.#deps.offsets.query(REPLAY_GROUP_PREFIX + group, dlqTopic(group), queueId);
    const first = Math.min(to, Math.max(from, replayedTo));
    return { first, count: to - first - this.#deps.replayed.settled(group, queueId, first).count(first, to) };
  }

  filterOf(queue: GroupQueue): TagFilter {
    return this.#scanOf(queue)?.filter ?? MATCH_ALL;
  }

  isFiltered(queue: GroupQueue): boolean {
    return this.#scanOf(queue) !== undefined;
  }

  /**
   * Applies the group's filter to a sample of its unread messages, so that `between` can leave out those that don't
   * match. @throws GantryError IO
   */
  async examine(queue: GroupQueue, from = 0): Promise<void> {
    const { clock, store } = this.#deps;
    const { queueId, topic } = queue;
    const start = Math.max(from, this.#positionOf(queue, true), store.minOffsetInQueue(topic, queueId));
    await this.#scanOf(queue)?.extend(clock, store, topic, queueId, start);
  }

  /**
   * Returns the offset from which a group's messages are unconsumed. With a filter, this can be beyond the committed
   * offset: some clients commit only up to the last message that they received, even if their pulls have skipped many
   * non-matching messages since.
   */
  #positionOf({ group, queueId, topic }: GroupQueue, isFiltered: boolean): number {
    const { offsets } = this.#deps;
    const committed = offsets.query(group, topic, queueId);
    const flow = isFiltered ? offsets.find(group, topic)?.flows?.get(queueId) : undefined;
    if (flow === undefined || flow.pulledTo < 0) return committed;
    const pulled = lastPull(this.#deps, group, topic, queueId);
    if (pulled === undefined) return committed;
    return Math.max(committed, flow.isWaiting ? flow.head : pulled.offset);
  }

  /** Returns the cached filter results for a queue, or undefined if the group's subscription matches every message. */
  #scanOf({ group, queueId, topic }: GroupQueue): FilterScan | undefined {
    if (isRetryTopic(topic) || isLightQueue(topic)) return undefined;
    const wanted = this.#expressionsOf(group, topic);
    if (wanted.every(({ subString }) => subString === '*')) return undefined;
    const entry = this.#deps.offsets.of(group, topic);
    const expressions = wanted.map(({ expressionType, subString }) => `${expressionType} ${subString}`);
    const { maxConsumeQueueScan, sampleCountThreshold } = this.#deps.store.config;
    const key = [maxConsumeQueueScan, sampleCountThreshold, ...expressions].join('\n');
    let scans = this.#scans.get(entry);
    if (scans?.key !== key) {
      // An invalid expression is treated as matching every message.
      const filterOf = ({ expressionType, subString }: Subscription): TagFilter =>
        attempt(() => this.#filters.of(topic, subString, expressionType)) ?? MATCH_ALL;
      scans = { key, filter: unionOf(wanted.map(filterOf)), byQueue: new Map() };
      this.#scans.set(entry, scans);
    }
    const { byQueue, filter } = scans;
    return matchesAll(filter) ? undefined : byQueue.getOrInsertComputed(queueId, () => new FilterScan(filter));
  }

  #expressionsOf(group: string, topic: string): readonly Subscription[] {
    const { config, consumers, groups, offsets } = this.#deps;
    if (config.useStaticSubscription) {
      const fixed = groups.find(group)?.subscriptionDataSet?.find((one) => one.topic === topic);
      if (fixed !== undefined) return [{ subString: fixed.expression, expressionType: fixed.expressionType }];
    }
    const saved = offsets.history.filtersOf(`${topic}@${group}`);
    const live = consumers.subscription(group, topic)?.data;
    return saved.length > 0 || live === undefined ? saved : [live];
  }
}

// Computes how far groups lag behind in their lite topics. The number of messages comes from offsets. The age of the
// oldest unread message comes from pops that left messages in a queue. RocketMQ calls this LiteConsumerLagCalculator.

import { type Clock, newMap, removeInner } from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import type { ConsumerOffsetManager } from '../../state/offset/consumer-offset-manager.ts';
import type { SubscriptionGroupManager } from '../../state/subscription/subscription-group-manager.ts';
import { isLiteQueue, isLiteQueueOf, liteParts } from '../../state/topic/lite-names.ts';
import { isWildcardGroup } from './lite-metadata.ts';
import type { LiteSettings } from './lite-settings.ts';
import type { LiteSubscriptions } from './lite-subscriptions.ts';

/** A group's lag in one lite topic. RocketMQ calls this LiteLagInfo. */
export interface LiteLag {
  readonly liteTopic: string;
  /** The number of unread messages. */
  readonly lagCount: number;
  /** The store time of the first unread message; -1 if unknown. */
  readonly earliestUnconsumedTimestamp: number;
}

const MAX_SAMPLES = 16;

export interface LiteLagOptions {
  readonly clock: Clock;
  readonly groups: SubscriptionGroupManager;
  readonly subscriptions: LiteSubscriptions;
  readonly config: LiteSettings;
  readonly offsets: ConsumerOffsetManager;
  readonly endOf: (queue: string) => number;
  readonly store: MessageStore;
}

export class LiteLags {
  readonly #options: LiteLagOptions;
  /**
   * The store time of the first unread message, by `<parent>@<group>` and queue. Only the `liteLagLatencyTopK` oldest
   * times of each group are kept.
   */
  readonly #times = new Map<string, Map<string, number>>();

  constructor(options: LiteLagOptions) {
    this.#options = options;
  }

  /**
   * Records the store time of the first unread message after a pop. `time` is undefined if no unread message is left.
   */
  note(group: string, parent: string, queue: string, time: number | undefined): void {
    const key = `${parent}@${group}`;
    if (time === undefined) {
      removeInner(this.#times, key, queue);
      return;
    }
    const times = this.#times.getOrInsertComputed(key, newMap).set(queue, time);
    if (times.size <= this.#options.config.liteLagLatencyTopK) return;
    let newest = queue;
    for (const [name, at] of times) if (at > times.get(newest)!) newest = name;
    times.delete(newest);
  }

  /** Returns the lite topics of a group with the most unread messages, and the sum over all of them. */
  async byCount(group: string, maxCount: number): Promise<{ lags: LiteLag[]; total: number }> {
    const { endOf, offsets, store } = this.#options;
    const behind: Array<{ queue: string; offset: number; lagCount: number }> = [];
    let total = 0;
    for (const queue of offsets.topicsOf(group)) {
      const offset = isLiteQueue(queue) ? offsets.find(group, queue)?.committed.get(0) : undefined;
      const lagCount = offset === undefined ? 0 : endOf(queue) - offset;
      if (lagCount <= 0) continue;
      total += lagCount;
      behind.push({ queue, offset: offset!, lagCount });
    }
    behind.sort((a, b) => b.lagCount - a.lagCount);
    const lags: LiteLag[] = [];
    for (const { queue, offset, lagCount } of behind.slice(0, Math.max(0, maxCount))) {
      const earliestUnconsumedTimestamp = await store.messageStoreTimestamp(queue, 0, offset);
      lags.push({ liteTopic: liteParts(queue)?.lite ?? queue, lagCount, earliestUnconsumedTimestamp });
    }
    return { lags, total };
  }

  /**
   * Counts the messages of the lite topics that a group subscribes to but has never read, and returns a few of their
   * queue names as samples.
   */
  async unvisited(group: string, parent: string): Promise<{ total: number; samples: string[] }> {
    const { clock, endOf, offsets, store } = this.#options;
    const seen = new Set<string>();
    const found = { total: 0, samples: [] as string[] };
    await forEachInTurns(clock, this.#wanted(group, parent), (queue) => {
      if (!isLiteQueueOf(queue, parent) || seen.has(queue) || offsets.query(group, queue, 0) >= 0) return;
      const count = endOf(queue) - store.minOffsetInQueue(queue, 0);
      if (count <= 0) return;
      seen.add(queue);
      found.total += count;
      if (found.samples.length < MAX_SAMPLES) found.samples.push(queue);
    });
    return found;
  }

  *#wanted(group: string, parent: string): Iterable<string> {
    const { groups, offsets, store, subscriptions } = this.#options;
    if (!isWildcardGroup(groups.find(group))) {
      for (const clientId of subscriptions.clientsOf(group)) yield* subscriptions.of(clientId)?.queues ?? [];
    } else if (offsets.starts.sinceMs(group, parent) !== undefined) {
      for (const { topic } of store.queues()) yield topic;
    }
  }

  /**
   * Returns the lite topics of a group with the oldest unread messages, and the oldest store time, or -1 if unknown.
   */
  byTime(group: string, parent: string, maxCount: number): { lags: LiteLag[]; oldest: number } {
    const { endOf, offsets } = this.#options;
    const times = [...(this.#times.get(`${parent}@${group}`) ?? [])].sort((a, b) => a[1] - b[1]);
    const lags = times.slice(0, Math.max(0, maxCount)).map(([queue, earliestUnconsumedTimestamp]) => {
      const offset = offsets.query(group, queue, 0);
      const lagCount = offset < 0 ? 0 : Math.max(0, endOf(queue) - offset);
      return { liteTopic: liteParts(queue)?.lite ?? queue, lagCount, earliestUnconsumedTimestamp };
    });
    return { lags, oldest: lags[0]?.earliestUnconsumedTimestamp ?? -1 };
  }
}

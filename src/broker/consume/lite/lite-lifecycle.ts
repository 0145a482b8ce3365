// Deletes lite topics, with their offsets and subscriptions. A lite topic is deleted when it has had no new message for
// the time that its parent topic sets, or when the parent is deleted.
//
// Unlike RocketMQ's AbstractLiteLifecycleManager, this class loses no message that arrives between the check and the
// deletion. The queue is checked again when its deletion begins, and sends to it are refused until it is gone.

import { type BaseDependencies, errorText, MINUTE_MS, newSet, SharedRun, TimeSlice } from '../../../common/index.ts';
import { isLightQueue, type MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import { isLiteQueueOf, liteParts } from '../../state/topic/lite-names.ts';
import type { QueueTracker } from '../by-queue/queue-tracker.ts';
import type { LiteLags } from './lite-lag.ts';
import { boundGroups, topicTtls } from './lite-metadata.ts';
import type { LiteSettings } from './lite-settings.ts';
import type { LiteSubscriptions } from './lite-subscriptions.ts';

/** A lite topic is deleted once more than this many consecutive expiry checks have found it empty. */
const EMPTY_CHECKS = 5;

export interface LiteLifecycleOptions extends BaseDependencies, ConsumptionTables {
  readonly config: LiteSettings & Pick<BrokerConfig, 'disappearTimeAfterStart'>;
  readonly store: MessageStore;
  readonly order: QueueTracker;
  readonly subscriptions: LiteSubscriptions;
  readonly lags: LiteLags;
}

interface Seen {
  /** The queue offset after the last message. */
  readonly end: number;
  /** The store time of the last message. */
  readonly time: number;
}

export class LiteLifecycle {
  /**
   * Whether this broker may expire lite topics by itself. A slave may lack the newest messages of a lite topic, so it
   * leaves the decision to its master if the master's deletions are replicated to it.
   */
  mayExpire: () => boolean = () => true;
  readonly #options: LiteLifecycleOptions;
  /**
   * The end and the last store time of each queue at the previous check for expired lite topics. This cache saves
   * reading the last message of every queue at every check.
   */
  #seen = new Map<string, Seen>();
  /** How many checks in a row have found a queue empty. */
  #empty = new Map<string, number>();
  readonly #startedAt: number;
  readonly #running = new SharedRun();
  #stopped = false;

  constructor(options: LiteLifecycleOptions) {
    this.#options = options;
    this.#startedAt = options.clock.now() + options.config.disappearTimeAfterStart;
  }

  /** Returns the number of light queues (LMQ) in the store, including those of lite topics. */
  get lightQueues(): number {
    let count = 0;
    for (const { topic } of this.#options.store.queues()) if (isLightQueue(topic)) count++;
    return count;
  }

  /** Returns the queues of all lite topics below a parent topic. */
  queuesOf(parent: string): string[] {
    const queues: string[] = [];
    for (const { topic } of this.#options.store.queues()) if (isLiteQueueOf(topic, parent)) queues.push(topic);
    return queues;
  }

  /**
   * Deletes expired lite topics, except shortly after startup. It never rejects, and only one run is under way at a
   * time.
   */
  clean(): Promise<void> {
    const { clock, config } = this.#options;
    if (clock.now() - this.#startedAt < config.minLiteTTl || this.#stopped) return Promise.resolve();
    return this.#running.run(() => this.#clean());
  }

  /** Deletes all lite topics of a parent. @throws GantryError IO, DISK_FULL; the remaining ones are unchanged. */
  async deleteAll(parent: string): Promise<void> {
    const { clock, store } = this.#options;
    const queues: string[] = [];
    await forEachInTurns(clock, store.queues(), ({ topic }) => isLiteQueueOf(topic, parent) && queues.push(topic));
    if (queues.length > 0) await this.#delete(queues);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running.current;
  }

  async #clean(): Promise<void> {
    const { logger } = this.#options;
    try {
      const expired = (await this.#expired()).filter((queue) => this.#isAsSeen(queue));
      if (expired.length === 0 || this.#stopped) return;
      logger.info(`${expired.length} lite topics have expired, such as ${expired[0]}`);
      await this.#delete(expired, (queue) => this.#isAsSeen(queue));
    } catch (error) {
      logger.error(`expired lite topics are not deleted: ${errorText(error)}`);
    }
  }

  async #expired(): Promise<string[]> {
    const { clock, config, store, topics } = this.#options;
    const ttls = topicTtls(topics);
    const seen = new Map<string, Seen>();
    const empty = new Map<string, number>();
    const expired: string[] = [];
    if (!this.mayExpire() || ![...ttls.values()].some((minutes) => minutes > 0)) return expired;
    const slice = new TimeSlice(clock);
    for (const { topic: queue } of store.queues()) {
      if (slice.step()) await slice.next();
      if (this.#stopped) break;
      const parent = liteParts(queue)?.parent;
      const minutes = parent === undefined ? 0 : (ttls.get(parent) ?? 0);
      const end: number = store.maxOffsetInQueue(queue, 0);
      if (parent === undefined || !ttls.has(parent)) continue;
      if (end <= 0) {
        const checks = (this.#empty.get(queue) ?? 0) + 1;
        if (checks <= EMPTY_CHECKS) empty.set(queue, checks);
        else if (this.#isEmpty(queue)) expired.push(queue);
        continue;
      }
      if (minutes <= 0) continue;
      const before = this.#seen.get(queue);
      const oldest = clock.now() - Math.max(config.minLiteTTl - 1, minutes * MINUTE_MS);
      // The cached store time is trusted only if it says that the lite topic has not expired. After a truncation, or a
      // deletion by another master, a newer message can have the same offset.
      const isAlive = before?.end === end && before.time >= oldest;
      const time = isAlive ? before.time : await store.messageStoreTimestamp(queue, 0, end - 1);
      seen.set(queue, { end, time });
      if (time < oldest) expired.push(queue);
    }
    this.#seen = seen;
    this.#empty = empty;
    return expired;
  }

  /**
   * Returns whether no message has arrived in a lite topic since the last expiry check, including messages that are not
   * dispatched yet.
   */
  #isAsSeen(queue: string): boolean {
    const seen = this.#seen.get(queue);
    if (seen === undefined) return this.#isEmpty(queue);
    return this.#options.store.maxOffsetInQueue(queue, 0, false) === seen.end;
  }

  #isEmpty(queue: string): boolean {
    return this.#options.store.maxOffsetInQueue(queue, 0, false) === 0;
  }

  /** All queues are deleted together, because each deletion writes the list of all deleted topics. */
  async #delete(wanted: readonly string[], mayDelete: (queue: string) => boolean = () => true): Promise<void> {
    const { clock, groups, lags, offsets, order, store, subscriptions } = this.#options;
    // The offsets of all groups must be removed, because any group can pull from a lite topic, even without being bound
    // to its parent.
    const readers = new Map<string, Set<string>>();
    await forEachInTurns(clock, offsets.entries(), ({ group, topic }) => {
      const parent = isLightQueue(topic) ? liteParts(topic)?.parent : undefined;
      if (parent !== undefined) readers.getOrInsertComputed(parent, newSet).add(group);
    });
    const bound = boundGroups(groups);
    for (const [parent, names] of bound)
      for (const group of names) readers.getOrInsertComputed(parent, newSet).add(group);
    await store.deleteTopics(wanted, mayDelete, (queue) => {
      const parent = liteParts(queue)?.parent ?? '';
      for (const group of bound.get(parent) ?? []) {
        order.remove({ group, topic: queue, queueId: 0 });
        lags.note(group, parent, queue, undefined);
      }
      offsets.removeOfGroups(queue, readers.get(parent) ?? []);
      subscriptions.removeQueue(queue);
      this.#seen.delete(queue);
    });
    // A failed save is already logged, and the next change of an offset saves again.
    await offsets.saved().catch(() => {});
  }
}

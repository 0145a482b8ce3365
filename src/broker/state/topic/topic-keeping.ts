// A topic can have a retention time of its own, shorter or longer than that of the log or the bucket. This service hides
// the topic's older messages, by setting a limit in the store: the first offset of each queue that may still be read.
// Their bytes are removed later, with the files that they share with other topics. Each broker of a group works this out
// for itself, and saves nothing. The service also drives the grace period of the disk's own limits.

import {
  type BaseDependencies,
  errorText,
  type FailStop,
  HOUR_MS,
  RateLimitedWarning,
  reportBroken,
  type Timer,
} from '../../../common/index.ts';
import { consumedHours, keepOf, limitHours } from '../../../protocol/index.ts';
import type { MessageStore, QueueMove, TopicLimit } from '../../../store/index.ts';
import { LongerKeeps } from './longer-keeps.ts';
import type { TopicConfig } from './topic-config.ts';
import type { TopicConfigManager } from './topic-config-manager.ts';

const CHECK_INTERVAL_MS = 10_000;
/**
 * A topic's limit is worked out again only after this fraction of its retention time has passed, because working it out
 * may require requests to the bucket.
 */
const RENEWED_PART = 1 / 1000;

export interface TopicKeepingDependencies extends BaseDependencies {
  readonly failStop: FailStop;
  readonly store: MessageStore;
  readonly topics: TopicConfigManager;
  readonly config: { readonly gantryBucket: string };
  /** Returns the first message before the end of a range that must stay readable, or that end. */
  readonly firstNeeded?: (move: QueueMove) => number;
}

/** Returns for how long a topic's consumed messages can be read, unless the disk fills up. */
export function retentionMs(
  { config, store, topics }: Pick<TopicKeepingDependencies, 'config' | 'store' | 'topics'>,
  topic: string,
): number {
  const logMs = consumedHours(store) * HOUR_MS;
  const own = keepOf(topics.select(topic)?.attributes ?? new Map());
  if (own?.appliesToLog) return own.ms;
  if (config.gantryBucket === '') return logMs;
  return Math.max(logMs, own?.ms ?? store.config.gantryBucketReservedHours * HOUR_MS);
}

/** Returns after how long a topic's unread messages are deleted. It is Infinity unless the user has written a time. */
export function writtenRetentionMs(
  deps: Pick<TopicKeepingDependencies, 'config' | 'store' | 'topics'>,
  topic: string,
): number {
  const { config, store, topics } = deps;
  const own = keepOf(topics.select(topic)?.attributes ?? new Map());
  if (config.gantryBucket === '') return own?.appliesToLog ? own.ms : limitHours(store) * HOUR_MS;
  const isWritten = own !== undefined || store.isGiven('gantryBucketReservedHours');
  return isWritten ? retentionMs(deps, topic) : Number.POSITIVE_INFINITY;
}

export class TopicKeeping {
  readonly #deps: TopicKeepingDependencies;
  readonly #warnings: RateLimitedWarning;
  #limits = new Map<string, TopicLimit>();
  #kept: TopicConfig[] = [];
  #outdated = new Set<string>();
  #version = -1;
  #timer: Timer | undefined;
  #last: Promise<void> = Promise.resolve();
  #queued = 0;

  constructor(deps: TopicKeepingDependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    deps.store.retention.addFloor(new LongerKeeps(deps), true);
    // The offsets of a limit mean nothing in a new topic of the same name.
    deps.store.watchLog({ topicDeleted: (topic) => this.#drop(topic) });
  }

  start(): void {
    this.#timer = this.#deps.clock.every(CHECK_INTERVAL_MS, () => void (this.#queued === 0 && this.check()));
    void this.check();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Brings all limits up to date. If an update is under way, this one runs after it. It never rejects. */
  check(): Promise<void> {
    this.#queued++;
    this.#last = this.#last.then(() => this.#renewAll()).finally(() => this.#queued--);
    return this.#last;
  }

  /** Works like `look`, but also works out the limits that are recent, because `firstNeeded` has changed. */
  checkAgain(): Promise<void> {
    this.#outdated = new Set(this.#limits.keys());
    return this.check();
  }

  async #renewAll(): Promise<void> {
    const { failStop, topics } = this.#deps;
    if (this.#version !== topics.version) {
      this.#version = topics.version;
      this.#kept = [...topics.all()].filter(
        ({ attributes, isCompacted }) => !isCompacted && keepOf(attributes) !== undefined,
      );
      const names = new Set(this.#kept.map(({ topicName }) => topicName));
      for (const topic of this.#limits.keys()) if (!names.has(topic)) this.#drop(topic);
    }
    this.#followDiskLimits();
    for (const topic of this.#kept) {
      if (this.#timer === undefined) return;
      try {
        await this.#renew(topic);
      } catch (error) {
        if (this.#timer === undefined || reportBroken(failStop, error)) return;
        this.#warnings.warn(
          'keep',
          `expired messages of ${topic.topicName} stay visible for now (${errorText(error)})`,
        );
      }
    }
  }

  async #renew({ topicName: topic, attributes }: TopicConfig): Promise<void> {
    const { clock, store } = this.#deps;
    const { ms, appliesToLog } = keepOf(attributes)!;
    const since = Math.max(0, clock.now() - ms);
    const old = this.#outdated.delete(topic) ? undefined : this.#limits.get(topic);
    if (old?.appliesToLog === appliesToLog && Math.abs(since - old.since) < ms * RENEWED_PART) return;
    const deletedBelow = store.deletedBelow(topic);
    const offsets = new Map<number, number>();
    for (const queueId of store.queueIdsOf(topic))
      offsets.set(queueId, await store.older.firstSince(topic, queueId, since));
    if (store.deletedBelow(topic) !== deletedBelow) return;
    const before = [...offsets.keys()].map((queueId) => ({
      topic,
      queueId,
      from: store.minOffsetInQueue(topic, queueId),
    }));
    for (const move of before) {
      const to = offsets.get(move.queueId)!;
      offsets.set(move.queueId, this.#deps.firstNeeded?.({ ...move, to }) ?? to);
    }
    store.older.setLimits(this.#limits.set(topic, { since, offsets, appliesToLog }));
    const moves: QueueMove[] = before
      .map((move) => ({ ...move, to: store.minOffsetInQueue(topic, move.queueId) }))
      .filter(({ from, to }) => to > from);
    if (moves.length > 0) {
      store.retention.announce({ start: 0, end: 0, forced: false, moves, what: `the topic ${topic}` });
    }
  }

  /** With a bucket, the limits of the disk only move messages there, and need no grace period. */
  #followDiskLimits(): void {
    const { config, store } = this.#deps;
    try {
      if (config.gantryBucket === '' && this.#timer !== undefined) store.retention.grace.follow();
    } catch (error) {
      this.#warnings.warn('grace', `a restart would end the grace period of a lower retention (${errorText(error)})`);
    }
  }

  #drop(topic: string): void {
    if (this.#limits.delete(topic)) this.#deps.store.older.setLimits(this.#limits);
  }
}

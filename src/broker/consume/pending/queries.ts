// Tells diagnosis, retention and tools which popped messages are unfinished. No query delivers, changes or finishes a
// message.

import { type Clock, isSlaveRole, Waiter } from '../../../common/index.ts';
import { normalTopicOf, type StoredMessage } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { KeyQueue } from '../by-key/key-queue.ts';
import type { SampledKey } from '../by-key/key-sample.ts';
import type { KeyHead } from '../by-key/key-tracker.ts';
import { idHashOf } from '../popped/key-names.ts';
import { MessageState } from '../popped/open-message.ts';
import { keylessName, type Unfinished } from '../popped/tracker.ts';
import { type DelayServices, deliveredRetries } from '../unordered/delayed-retries.ts';
import type { DelayedRetry, Job } from '../unordered/job.ts';
import type { JobRebuild } from '../unordered/job-rebuild.ts';
import { EMPTY_TABLE, type PoppedSummary } from '../unordered/job-table.ts';
import type { JobTracker } from '../unordered/job-tracker.ts';
import type { Reset } from '../unordered/recent-resets.ts';
import type { RetrySummary } from '../unordered/retry-rows.ts';
import type { AdoptionDependencies } from './adoption.ts';

export interface QueryDependencies extends AdoptionDependencies, DelayServices {
  readonly jobs: JobTracker;
  readonly rebuild: JobRebuild;
}

/** The state of a group's pops in one queue. The object is valid only until the next `await`. */
export interface PendingInQueue {
  readonly order: 'none' | 'queue' | 'key';
  readonly unfinished: readonly Unfinished[];
  /** The first offset that no pop has read yet. This value may be lower than the group's offset. */
  readonly readTo: number;
  /**
   * For a group that is ordered by sharding key: whether the queue has reached its limit of keys with unfinished
   * messages.
   */
  readonly isFull: boolean;
  /** Whether the queue is full because the broker has no memory for further keys. */
  readonly lacksMemory: boolean;
  /**
   * `usedMs` is when a pop last took a message. `newestDoneSinceMs` is the latest delivery time among the messages that
   * have been acknowledged.
   */
  readonly usedMs: number;
  readonly newestDoneSinceMs: number;
}

/**
 * The unfinished messages of unordered pops. The group's offset has already passed them, so it does not reveal them.
 */
export interface Outstanding {
  /** The unfinished messages that were popped from this queue. */
  readonly popped: Readonly<PoppedSummary>;
  /**
   * For a queue of a retry topic: the retries that still wait in the timer or at a delay level, and will arrive in this
   * queue.
   */
  readonly delayed: RetrySummary;
  /**
   * `count` is the total number of unfinished messages. `retrying` is how many of them have failed and wait for a
   * retry.
   */
  readonly count: number;
  readonly retrying: number;
}

export class PendingQueries {
  readonly #deps: QueryDependencies;

  constructor(deps: QueryDependencies) {
    this.#deps = deps;
  }

  // --- Whether the answers are complete

  /**
   * Whether the in-memory tables of popped, unfinished messages have been rebuilt from the stored records. Until then,
   * `outstanding` may miss messages. A slave does not build these tables.
   */
  get isKnown(): boolean {
    return this.#deps.rebuild.isKnown;
  }

  /**
   * Whether this broker is a master that has not finished rebuilding its tables of popped, unfinished messages from the
   * stored records.
   */
  get isRebuilding(): boolean {
    return !isSlaveRole(this.#deps.store.config.brokerRole) && !this.isKnown;
  }

  /**
   * Returns whether this broker knows all messages that a group has popped and not finished. That requires that their
   * tables have been rebuilt (`isKnown`), and that the group's jobs have not been forgotten for lack of memory.
   */
  knows(group: string): boolean {
    return this.#deps.rebuild.knows(group);
  }

  /** Whether this broker is a master that does not know all messages that a group has popped and not finished. */
  isCounting(group: string): boolean {
    return !isSlaveRole(this.#deps.store.config.brokerRole) && !this.knows(group);
  }

  /**
   * If the tables of popped, unfinished messages are being rebuilt, waits until that has ended, but at most `limitMs`.
   */
  async rebuilt(clock: Clock, limitMs: number): Promise<void> {
    if (!this.#deps.rebuild.isUnderway) return;
    const waiter = new Waiter(clock);
    const stopListening = this.#deps.rebuild.whenDone(() => waiter.wakeAll());
    await waiter.sleep(limitMs);
    stopListening();
  }

  // --- Groups and topics

  /** Returns every queue in which a group may have popped, unfinished messages. The list may contain duplicates. */
  queuesOf(group: string): GroupQueue[] {
    const { offsets, queues } = this.#deps;
    const withOffsets = offsets
      .topicsOf(group)
      .flatMap((topic) => Array.from(offsets.find(group, topic)!.committed.keys(), (queueId) => ({ topic, queueId })));
    return [...withOffsets, ...queues.ofGroup(group)].map(({ queueId, topic }) => ({ group, topic, queueId }));
  }

  /** Yields the queues that have unfinished messages of unordered pops, for one group or for all groups. */
  *queuesWithJobs(group?: string): Generator<GroupQueue> {
    const { queues } = this.#deps;
    for (const queue of group === undefined ? queues.all() : queues.ofGroup(group))
      if (!queue.jobs.isEmpty) yield queue;
  }

  /** Returns the group's last reset in a topic, if this master has made it. */
  lastReset(group: string, topic: string): Reset | undefined {
    return this.#deps.jobs.resets.find({ group, topic });
  }

  /** Whether a group has acknowledged a message in any queue of a topic since a time. */
  hasAcknowledged(topic: string, group: string, sinceMs: number): boolean {
    return this.#deps.queues.hasAcknowledged(topic, group, sinceMs);
  }

  /** Returns when a consumer of the group last reported that all its handlers were busy, or 0 if none has. */
  busyMs(topic: string, group: string): number {
    return this.#deps.queues.find(topic, group, 0)?.busyMs ?? 0;
  }

  sampledKeys(topic: string, group: string): SampledKey[] | undefined {
    return this.#deps.keys.current({ topic, group, queueId: 0 })?.table.sample.list(this.#deps.clock.now());
  }

  // --- Queues

  /** Returns how the group's pops of a queue are ordered, or undefined if no pop of the queue is known. */
  orderOf(queue: GroupQueue): PendingInQueue['order'] | undefined {
    const { keys, orders, queues } = this.#deps;
    if (keys.current(queue) !== undefined) return 'key';
    if (orders.byQueue.lastPop(queue) !== undefined) return 'queue';
    return queues.find(queue.topic, queue.group, queue.queueId) && 'none';
  }

  /**
   * Returns the state of a group's pops in a queue. Returns undefined if no pop of the queue is known, or while a reset
   * of its offset is pending.
   */
  of(queue: GroupQueue): PendingInQueue | undefined {
    const { jobs, keys: byKey, offsets, orders, queues } = this.#deps;
    const { group, queueId, topic } = queue;
    const order = this.orderOf(queue);
    if (order === undefined || offsets.hasReset(group, topic, queueId)) return undefined;
    const popped = queues.find(topic, group, queueId);
    const keys = byKey.current(queue);
    const committed = offsets.query(group, topic, queueId);
    const all = order === 'none' ? [] : { queue: orders.byQueue, key: byKey }[order].list(queue);
    // A pulling consumer or a tool may have moved the group's offset past messages of the last pop. Those messages
    // count as finished.
    const ordered = order === 'queue' ? all.filter(({ offset }) => offset >= committed) : all;
    if (order === 'queue' && popped === undefined && ordered.length === 0) return undefined;
    return {
      order,
      // The list is built on demand, because for unordered pops it can be long, and most callers don't need it.
      get unfinished() {
        return order === 'none' ? jobs.list(queue) : ordered;
      },
      readTo: keys?.scanned ?? Math.max(popped?.latest ?? -1, orders.byQueue.lastPop(queue)?.end ?? 0),
      isFull: keys?.isFull ?? false,
      lacksMemory: keys?.lacksMemory ?? false,
      usedMs: popped?.usedMs ?? 0,
      newestDoneSinceMs: popped?.newestDoneSinceMs ?? 0,
    };
  }

  /**
   * Returns the unfinished messages of a queue's unordered pops, even if the group has since switched to ordered pops.
   * Lag, retention, moves and drains all rely on this. Messages from the offset `unreadFrom` on are left out, because
   * the caller counts them as unread: a crash or a reset may have put the group's offset back before a message that has
   * a check point.
   */
  outstanding(queue: GroupQueue, unreadFrom: number): Outstanding {
    const { store } = this.#deps;
    const { group, queueId, topic } = queue;
    const table = this.#tableOf(queue);
    const popped = table.summary(unreadFrom);
    const delayed = table.retries.summary(deliveredRetries(this.#deps));
    // A retry that has just been stored is not dispatched to its queue yet, but must be counted too.
    const isRetry = isRetryTopic(topic) && normalTopicOf(topic, group) !== topic;
    const arriving = isRetry
      ? store.maxOffsetInQueue(topic, queueId, false) - store.maxOffsetInQueue(topic, queueId)
      : 0;
    const coming = delayed.count + Math.max(0, arriving);
    return { popped, delayed, count: popped.count + coming, retrying: popped.failed + coming };
  }

  /** Lists the popped messages that `outstanding` counts. */
  poppedBefore(queue: GroupQueue, unreadFrom: number): Unfinished[] {
    return this.#deps.jobs.list(queue).filter(({ offset }) => offset < unreadFrom);
  }

  /** Whether any popped message of the queue is unfinished. */
  hasPopped(queue: GroupQueue): boolean {
    const { orders, queues } = this.#deps;
    const popped = queues.find(queue.topic, queue.group, queue.queueId);
    return popped !== undefined && popped.jobs.size + orders.byQueue.list(queue).length > 0;
  }

  /**
   * Returns the state of a queue's sharding keys, from which UnconsumedMessages computes the lag. The group's offset is
   * not enough for that, because a group that is ordered by key also finishes messages beyond its offset.
   */
  scannedKeys(queue: GroupQueue): Pick<KeyQueue, 'find' | 'nameOf' | 'scanned' | 'unfinishedBetween'> | undefined {
    return this.#deps.keys.current(queue);
  }

  /**
   * Yields the offsets of a queue's unfinished messages from unordered pops, in ascending order. The caller may pause
   * between two of them.
   */
  offsetsIn(queue: GroupQueue, from = 0): Iterable<number> {
    return this.#tableOf(queue).offsets(from);
  }

  /**
   * Yields the retries that still wait in the timer or at a delay level, and will arrive in this queue of a retry
   * topic. They come in the order of their offsets there, and the caller may pause between two of them.
   */
  delayedRetriesIn(queue: GroupQueue, from = 0): Iterable<DelayedRetry> {
    return this.#tableOf(queue).retries.from(from, deliveredRetries(this.#deps));
  }

  /** Returns those of `delayedRetriesIn` whose messages probably have one of these ids. */
  delayedRetriesOf(queue: GroupQueue, msgIds: Iterable<string>): DelayedRetry[] {
    const isDelivered = deliveredRetries(this.#deps);
    const retries = this.#tableOf(queue).retries.withIdHashes(new Set(Array.from(msgIds, idHashOf)));
    return retries.filter(({ dueMs, level, queueOffset }) => !isDelivered(level, queueOffset, dueMs));
  }

  /** Returns the delayed retries of a queue that have this timer id. */
  delayedRetriesWithTimerId(queue: GroupQueue, timerId: string): DelayedRetry[] {
    return this.#tableOf(queue).retries.withTimerId(timerId);
  }

  // --- Single messages

  /** Returns the unfinished message at an offset of a queue that the group pops in order. */
  orderedAt(queue: GroupQueue, offset: number): Unfinished | undefined {
    const keys = this.#deps.keys.current(queue);
    return keys?.deliveredAt(offset) ?? this.of(queue)?.unfinished.find((message) => message.offset === offset);
  }

  /**
   * Returns the first unfinished message with the same sharding key as `message`, or 'finished' if the group has
   * finished `message`. Returns undefined if the group is not ordered by key, or if pops have not read the queues far
   * enough to tell.
   */
  keyHeadOf(group: string, message: StoredMessage): KeyHead | 'finished' | undefined {
    return this.#deps.keys.headBefore(group, message);
  }

  /** Returns the newest unfinished delivery of a message from an unordered pop. */
  jobAt({ group, queueId, topic }: GroupQueue, offset: number): Unfinished | undefined {
    return this.#deps.queues.find(topic, group, queueId)?.jobs.all(offset)[0]?.at(offset);
  }

  /**
   * Returns every unfinished unordered delivery of a message. There are several if the message was popped again after a
   * reset or a crash.
   */
  jobsAt(queue: GroupQueue, offset: number): Job[] {
    return this.#tableOf(queue).all(offset);
  }

  /**
   * Returns whether a consumer is still processing a popped message. In the first seconds of a new master, this
   * includes a message whose lease (its regularly renewed invisible time) has expired, because the consumer had no
   * master at which to renew it.
   */
  isRunning(job: Unfinished, nowMs: number): boolean {
    return job.isHeld(nowMs) || (job.isLeased && this.#deps.leases.protects(job.popTime));
  }

  hasDelayedRetry(queue: GroupQueue, retry: DelayedRetry): boolean {
    return this.#tableOf(queue).retries.has(retry);
  }

  #tableOf({ group, queueId, topic }: GroupQueue) {
    return this.#deps.queues.find(topic, group, queueId)?.jobs ?? EMPTY_TABLE;
  }
}

/**
 * Among the messages that are still invisible, returns the message that a connected consumer has held for the longest
 * time.
 */
export function oldestHeld({ unfinished }: PendingInQueue, nowMs: number): Unfinished | undefined {
  let oldest: Unfinished | undefined;
  for (const message of unfinished) {
    if (message.isHeld(nowMs) && message.holder?.isOpen && message.sinceMs < (oldest?.sinceMs ?? nowMs)) {
      oldest = message;
    }
  }
  return oldest;
}

/**
 * Returns whether a consumer has renewed its lease (the invisible time) on an unordered message in the queue, and the
 * lease has not expired. This shows that a handler is still running.
 */
export function hasRenewedLease({ unfinished }: PendingInQueue, nowMs: number): boolean {
  return unfinished.some(
    (one) => one.state === MessageState.LEASED && one.dueMs > nowMs && one.popTime !== one.sinceMs,
  );
}

/**
 * Returns whether an ordered message that waits in a retry topic may be blocking later messages in the queue `queueId`
 * of its original topic.
 */
export function holdsBack({ count, name, total = count }: Unfinished, queueId: number): boolean {
  return total > count || name === keylessName(queueId);
}

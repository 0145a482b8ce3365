// Tells diagnosis, retention and tools which popped messages are unfinished. No query delivers, changes or finishes a
// message.

import { type Clock, isSlaveRole, sumBy, Waiter } from '../../../common/index.ts';
import { normalTopicOf, type StoredMessage } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { KeyQueue } from '../by-key/key-queue.ts';
import type { SampledKey } from '../by-key/key-sample.ts';
import type { KeyHead } from '../by-key/key-tracker.ts';
import { MessageState } from '../popped/open-message.ts';
import { keylessName, type Unfinished } from '../popped/tracker.ts';
import { type DelayServices, deliveredRetries } from '../unordered/delayed-retries.ts';
import type { DelayedRetry, Job } from '../unordered/job.ts';
import type { JobRebuild } from '../unordered/job-rebuild.ts';
import type { JobTracker } from '../unordered/job-tracker.ts';
import type { AdoptionDependencies } from './adoption.ts';

export interface QueryDependencies extends AdoptionDependencies, DelayServices {
  readonly jobs: JobTracker;
  readonly rebuild: JobRebuild;
}

/** How a group stands in a queue that it pops. It is valid until the next `await`. */
export interface PendingInQueue {
  readonly order: 'none' | 'queue' | 'key';
  readonly unfinished: readonly Unfinished[];
  /** Pops have not yet read the messages from this offset on. It may be before the group's offset. */
  readonly readTo: number;
  /** In order by key: whether the limit of open keys is reached. */
  readonly isFull: boolean;
  /** When a pop last took a message, and when the consumer had received the newest one that it has acknowledged. */
  readonly usedMs: number;
  readonly newestDoneSinceMs: number;
}

/** The unfinished messages that a group's offset has passed, because they were popped without order. */
export interface Outstanding {
  /** These have a check point, and lie in the queue itself. */
  readonly popped: readonly Unfinished[];
  /** These are on their way to the queue, which belongs to a retry topic. */
  readonly delayedRetries: readonly DelayedRetry[];
  /** The number of all of them, and of those that wait for a retry. */
  readonly count: number;
  readonly retrying: number;
}

export class PendingQueries {
  readonly #deps: QueryDependencies;

  constructor(deps: QueryDependencies) {
    this.#deps = deps;
  }

  // --- Whether the answers are complete

  /** Until this is true, `outstanding` may lack messages. A slave keeps no account. */
  get isKnown(): boolean {
    return this.#deps.rebuild.isKnown;
  }

  /** Whether this is a master that has yet to rebuild its account. */
  get isRebuilding(): boolean {
    return !isSlaveRole(this.#deps.store.config.brokerRole) && !this.isKnown;
  }

  /** Works like `isKnown`, but is also false while the group has more jobs than its tables hold. */
  knows(group: string): boolean {
    return this.#deps.rebuild.knows(group);
  }

  /** Whether this is a master that has not counted all jobs of a group. */
  isCounting(group: string): boolean {
    return !isSlaveRole(this.#deps.store.config.brokerRole) && !this.knows(group);
  }

  /** Waits for the end of a rebuild, but at most for `limitMs`. */
  async rebuilt(clock: Clock, limitMs: number): Promise<void> {
    if (!this.#deps.rebuild.isUnderway) return;
    const waiter = new Waiter(clock);
    const stopListening = this.#deps.rebuild.whenDone(() => waiter.wakeAll());
    await waiter.sleep(limitMs);
    stopListening();
  }

  // --- Groups and topics

  /** Returns every queue in which a group may have jobs, some of them twice. */
  queuesOf(group: string): GroupQueue[] {
    const { offsets, queues } = this.#deps;
    const withOffsets = offsets
      .topicsOf(group)
      .flatMap((topic) => Array.from(offsets.find(group, topic)!.committed.keys(), (queueId) => ({ topic, queueId })));
    return [...withOffsets, ...queues.ofGroup(group)].map(({ queueId, topic }) => ({ group, topic, queueId }));
  }

  /** Yields the queues that have jobs without order, of one group or of all. */
  *queuesWithJobs(group?: string): Generator<GroupQueue> {
    const { queues } = this.#deps;
    for (const queue of group === undefined ? queues.all() : queues.ofGroup(group))
      if (!queue.jobs.isEmpty) yield queue;
  }

  /** Whether a pop has taken a message of a topic for the group at or after a time. */
  hasPoppedSince(group: string, topic: string, timeMs: number): boolean {
    return this.#deps.queues.ofGroup(group).some((queue) => queue.topic === topic && queue.usedMs >= timeMs);
  }

  /** Whether a group has acknowledged a message in any queue of a topic since a time. */
  hasAcknowledged(topic: string, group: string, sinceMs: number): boolean {
    return this.#deps.queues.hasAcknowledged(topic, group, sinceMs);
  }

  /** Returns when a consumer last said that it has no free slot. */
  busyMs(topic: string, group: string): number {
    return this.#deps.queues.find(topic, group, 0)?.busyMs ?? 0;
  }

  sampledKeys(topic: string, group: string): SampledKey[] | undefined {
    return this.#deps.keys.current({ topic, group, queueId: 0 })?.table.sample.list(this.#deps.clock.now());
  }

  // --- Queues

  /** Returns undefined if nothing is known about pops of the queue. */
  orderOf(queue: GroupQueue): PendingInQueue['order'] | undefined {
    const { keys, orders, queues } = this.#deps;
    if (keys.current(queue) !== undefined) return 'key';
    if (orders.byQueue.lastPop(queue) !== undefined) return 'queue';
    return queues.find(queue.topic, queue.group, queue.queueId) && 'none';
  }

  /** Works like `orderOf`, but also returns undefined while a reset is pending. */
  of(queue: GroupQueue): PendingInQueue | undefined {
    const { jobs, keys: byKey, offsets, orders, queues } = this.#deps;
    const { group, queueId, topic } = queue;
    const order = this.orderOf(queue);
    if (order === undefined || offsets.hasReset(group, topic, queueId)) return undefined;
    const popped = queues.find(topic, group, queueId);
    const keys = byKey.current(queue);
    const committed = offsets.query(group, topic, queueId);
    const all = order === 'none' ? [] : { queue: orders.byQueue, key: byKey }[order].list(queue);
    // A pulling member or a tool may have moved the offset past the last pop.
    const ordered = order === 'queue' ? all.filter(({ offset }) => offset >= committed) : all;
    if (order === 'queue' && popped === undefined && ordered.length === 0) return undefined;
    return {
      order,
      // Without an order the list can be long, and most callers don't need it.
      get unfinished() {
        return order === 'none' ? jobs.list(queue) : ordered;
      },
      readTo: keys?.scanned ?? Math.max(popped?.latest ?? -1, orders.byQueue.lastPop(queue)?.end ?? 0),
      isFull: keys?.isFull ?? false,
      usedMs: popped?.usedMs ?? 0,
      newestDoneSinceMs: popped?.newestDoneSinceMs ?? 0,
    };
  }

  /**
   * Lag, retention, moves and drains all ask this, whatever order the group has by now. The messages from `unreadFrom` on
   * are left out: after a crash or a reset, the group's offset may stand before a message that has a check point.
   */
  outstanding(queue: GroupQueue, unreadFrom: number): Outstanding {
    const { jobs, store } = this.#deps;
    const { group, queueId, topic } = queue;
    const popped = jobs.list(queue).filter(({ offset }) => offset < unreadFrom);
    const delayedRetries = jobs.delayedRetries(queue);
    // A retry that has just been stored is not in its queue yet.
    const isRetry = isRetryTopic(topic) && normalTopicOf(topic, group) !== topic;
    const arriving = isRetry
      ? store.maxOffsetInQueue(topic, queueId, false) - store.maxOffsetInQueue(topic, queueId)
      : 0;
    const coming = delayedRetries.length + Math.max(0, arriving);
    const failed = sumBy(popped, ({ state }) => Number(state === MessageState.FAILED));
    return { popped, delayedRetries, count: popped.length + coming, retrying: failed + coming };
  }

  /** Whether any popped message of the queue is unfinished. */
  hasPopped(queue: GroupQueue): boolean {
    const { orders, queues } = this.#deps;
    const popped = queues.find(queue.topic, queue.group, queue.queueId);
    return popped !== undefined && popped.jobs.size + orders.byQueue.list(queue).length > 0;
  }

  /** For UnconsumedMessages: a group that is ordered by key has also finished messages beyond its offset. */
  scannedKeys(queue: GroupQueue): Pick<KeyQueue, 'scanned' | 'unfinishedBetween'> | undefined {
    return this.#deps.keys.current(queue);
  }

  /** Lists the messages that were popped without order. It builds no list, unlike `PendingMessages.outstanding`. */
  offsetsIn(queue: GroupQueue): Iterable<number> {
    return this.#tableOf(queue)?.offsets() ?? [];
  }

  /** Yields the copies that still wait for a queue of a retry topic, with their ids. */
  *delayedRetriesIn(queue: GroupQueue): Generator<[string, DelayedRetry]> {
    const isDelivered = deliveredRetries(this.#deps);
    for (const entry of this.#tableOf(queue)?.delayedRetries() ?? []) if (!isDelivered(entry[1])) yield entry;
  }

  // --- Single messages

  /** Returns the unfinished message at an offset of a queue that the group pops in order. */
  orderedAt(queue: GroupQueue, offset: number): Unfinished | undefined {
    const keys = this.#deps.keys.current(queue);
    return keys?.deliveredAt(offset) ?? this.of(queue)?.unfinished.find((message) => message.offset === offset);
  }

  /** Returns undefined unless the group is ordered by key, and has scanned the message or an unfinished one of its key. */
  keyHeadOf(group: string, message: StoredMessage): KeyHead | 'finished' | undefined {
    return this.#deps.keys.headBefore(group, message);
  }

  /** Returns the newest entry of a message that was popped without order. */
  jobAt({ group, queueId, topic }: GroupQueue, offset: number): Unfinished | undefined {
    return this.#deps.queues.find(topic, group, queueId)?.jobs.all(offset)[0]?.at(offset);
  }

  /** A message has several entries if it was popped again after a reset or a crash. */
  jobsAt(queue: GroupQueue, offset: number): Job[] {
    return this.#tableOf(queue)?.all(offset) ?? [];
  }

  /** A new master protects an overdue lease, since its consumer could not renew it. */
  isRunning(job: Unfinished, nowMs: number): boolean {
    return job.isHeld(nowMs) || (job.isLeased && this.#deps.leases.protects(job.popTime));
  }

  hasDelayedRetry(queue: GroupQueue, id: string): boolean {
    return this.#tableOf(queue)?.delayedRetries().has(id) ?? false;
  }

  #tableOf({ group, queueId, topic }: GroupQueue) {
    return this.#deps.queues.find(topic, group, queueId)?.jobs;
  }
}

/** Returns the message that a connected consumer has had for longest, among those that are still invisible. */
export function oldestHeld({ unfinished }: PendingInQueue, nowMs: number): Unfinished | undefined {
  let oldest: Unfinished | undefined;
  for (const message of unfinished) {
    if (message.isHeld(nowMs) && message.holder?.isOpen && message.sinceMs < (oldest?.sinceMs ?? nowMs)) {
      oldest = message;
    }
  }
  return oldest;
}

/** Whether a consumer has renewed a lease without order, which shows that its handler still runs. */
export function hasRenewedLease({ unfinished }: PendingInQueue, nowMs: number): boolean {
  return unfinished.some(
    (one) => one.state === MessageState.LEASED && one.dueMs > nowMs && one.popTime !== one.sinceMs,
  );
}

/** Whether the copy of an ordered message may have successors in this queue of its topic. */
export function holdsBack({ count, name, total = count }: Unfinished, queueId: number): boolean {
  return total > count || name === keylessName(queueId);
}

// The account of unfinished messages. It passes each pop and each receipt to the tracker of its order, and tells the rest
// of the broker what is unfinished. No question changes anything.

import { type Clock, isSlaveRole, sumBy, Waiter } from '../../../common/index.ts';
import {
  normalTopicOf,
  POP_ORDER_REVIVE_QUEUE,
  type PopCheckPoint,
  type StoredMessage,
} from '../../../message/index.ts';
import { isOrderedByKey, isRetryTopic } from '../../../protocol/index.ts';
import type { FailingGroups } from '../../state/progress/failing-groups.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { KeyQueue } from '../by-key/key-queue.ts';
import type { SampledKey } from '../by-key/key-sample.ts';
import type { KeyHead } from '../by-key/key-tracker.ts';
import { MessageState } from '../popped/open-message.ts';
import type { ReadLock } from '../popped/read-lock.ts';
import {
  type Change,
  type Changed,
  changedInOrder,
  keylessName,
  type Receipt,
  type Tracker,
  type Unfinished,
} from '../popped/tracker.ts';
import type { DelayedRetry } from '../unordered/job.ts';
import type { JobRebuild } from '../unordered/job-rebuild.ts';
import type { JobTracker } from '../unordered/job-tracker.ts';
import type { LateResults } from '../unordered/late-results.ts';
import { type AdoptionDependencies, adoptIfUnknown } from './adoption.ts';
import { Handouts } from './handouts.ts';
import { type InterventionDependencies, Interventions, orderedReceipt } from './interventions.ts';

export interface PendingDependencies extends AdoptionDependencies, InterventionDependencies {
  readonly failing: FailingGroups;
  readonly jobs: JobTracker;
  readonly late: LateResults;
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

export class PendingMessages {
  /** What a pop asks and reports while it visits a queue. */
  readonly handouts: Handouts;
  /** What an operator asks and changes. */
  readonly interventions: Interventions;
  readonly #deps: PendingDependencies;

  constructor(deps: PendingDependencies) {
    this.#deps = deps;
    this.handouts = new Handouts(deps);
    this.interventions = new Interventions(deps);
  }

  /** Whether a receipt can be settled now. Otherwise the caller must go through `whenReady`. */
  isReady(receipt: Receipt): boolean {
    const { leases } = this.#deps;
    return !isOrdered(receipt) || (!leases.mayAdopt(receipt.handle.popTime) && !this.#lockOf(receipt)?.isLocked);
  }

  /** Calls `run` when no pop is reading the queue, and the delivery has been adopted if that is needed and safe. */
  whenReady(receipt: Receipt, offset: number, isLease: boolean, run: () => void): void {
    const lock = this.#lockOf(receipt);
    if (lock?.isLocked) lock.whenFree(() => this.whenReady(receipt, offset, isLease, run));
    else adoptIfUnknown(this.#deps, receipt, offset, isLease, run);
  }

  /** Without order, the answer must wait for the log. With `isBatch`, even one offset is stored as a batch. */
  acknowledge(receipt: Receipt, offsets: readonly number[], isBatch?: boolean): string | undefined {
    const { clock, failing, jobs, orders, queues } = this.#deps;
    if (!isOrdered(receipt)) return jobs.acknowledge(receipt, offsets, isBatch);
    const tracker = this.#trackerOf(receipt);
    const isUnknown = tracker === orders.byQueue && orders.byQueue.lastPop(receipt) === undefined;
    const provenEnd = isUnknown ? this.inheritedEnd(receipt) : undefined;
    const proven = provenEnd === undefined ? offsets : offsets.filter((offset) => offset < provenEnd);
    const fault = tracker.acknowledge(receipt, proven);
    if (fault !== undefined) return fault;
    const { group, queueId, topic } = receipt;
    failing.acknowledged(topic, group, proven.length);
    const queue = queues.find(topic, group, queueId);
    if (queue !== undefined) queue.lastDoneMs = clock.now();
    return undefined;
  }

  /** Acknowledges a job without order if that needs no record. Otherwise it returns false. */
  acknowledgeInMemory(receipt: Receipt, offset: number): boolean {
    return this.#deps.jobs.acknowledgeInMemory(receipt, [offset]);
  }

  /**
   * A receipt of a pop that this master does not know can name only a message that it has inherited, and that no loss or
   * deletion has replaced since that pop. Returns the queue offset at which those messages end.
   */
  inheritedEnd({ group, handle: { popTime }, queueId, topic }: Receipt): number {
    const { leases, offsets, store } = this.#deps;
    if (popTime <= (offsets.starts.topicDeletedMs(group, topic) ?? 0)) return 0;
    return store.offsetAtPosition(topic, queueId, Math.min(leases.inheritedTo, offsets.losses.reusedSince(popTime)));
  }

  /** Changes a job without order. Returns a promise if it has failed and may be copied, for which its message is read. */
  change(change: Change): Changed | string | Promise<Changed | string> {
    return this.#deps.jobs.changeOrDelay(change);
  }

  /** Takes a consumer's change of an ordered message, and counts its failure. */
  changeInOrder(change: Change): Changed | string {
    const changed = this.#changeInOrder(change);
    if (change.reason.kind === 'failure' && typeof changed !== 'string' && changed.outcome === 'changed') {
      const { group, handle, offset, topic } = change;
      this.#deps.failing.orderedPopFailed(topic, group, handle.popTime, this.#headAt(change, offset)?.attempts ?? 1);
    }
    return changed;
  }

  #changeInOrder(change: Change): Changed | string {
    const { clock, offsets } = this.#deps;
    const { group, invisibleTimeMs, offset, queueId, topic } = change;
    if (offset < offsets.query(group, topic, queueId) || offsets.hasReset(group, topic, queueId)) {
      return changedInOrder(change, 'stale', clock.now() + invisibleTimeMs);
    }
    return this.#trackerOf(change).change(change);
  }

  /** Returns the check point of a lease without order if its time is over. A repeated change means the latest lease. */
  overdueLease(change: Change): PopCheckPoint | undefined {
    const { clock, jobs } = this.#deps;
    const { invisibleTimeMs, popTime } = jobs.latestHandle(change);
    if (clock.now() < popTime + invisibleTimeMs) return undefined;
    return jobs.checkPointOf(change, change.offset, { popTime, invisibleTimeMs, isLease: true });
  }

  /** Notes that the message of an expired lease has never reached its handler, so that its retry counts no attempt. */
  reportUnseen(change: Change): void {
    const { jobs, late } = this.#deps;
    late.report({ ...change, handle: jobs.latestHandle(change) }, change.offset, 'unseen');
  }

  /** Ends an ordered message on the broker's own behalf. Resolves to false if it is no longer delivered and unfinished. */
  finish(queue: GroupQueue, offset: number, isMeant?: (head: Unfinished) => boolean): Promise<boolean> {
    return this.#withHead(queue, offset, (head, receipt) => {
      if (isMeant?.(head) === false) return false;
      if (this.#trackerOf(receipt).acknowledge(receipt, [offset]) !== undefined) return false;
      // Without the offset, a new master would deliver the message again.
      this.#deps.offsets.reportAsChange(queue.group, queue.topic);
      return true;
    });
  }

  /** Makes an ordered message due now. It keeps its attempts and its error. Resolves as `finish` does. */
  retryNow(queue: GroupQueue, offset: number, isMeant: (head: Unfinished) => boolean): Promise<boolean> {
    return this.#withHead(queue, offset, (head, receipt) => {
      if (!isMeant(head)) return false;
      const reason = { kind: 'failure', lastError: head.lastError } as const;
      const changed = this.#changeInOrder({ ...receipt, offset, reason, invisibleTimeMs: 0, isLease: false });
      return typeof changed !== 'string' && changed.outcome !== 'stale';
    });
  }

  /** Calls `act` with an ordered message that has been delivered, when no pop is reading its queue. */
  #withHead(queue: GroupQueue, offset: number, act: (head: Unfinished, receipt: Receipt) => boolean): Promise<boolean> {
    const lock = this.#lockOf(queue);
    if (lock?.isLocked)
      return new Promise((resolve) => lock.whenFree(() => resolve(this.#withHead(queue, offset, act))));
    const head = this.#headAt(queue, offset);
    return Promise.resolve(
      head !== undefined && head.popTime > 0 && act(head, orderedReceipt(queue, offset, head.popTime)),
    );
  }

  #headAt(queue: GroupQueue, offset: number): Unfinished | undefined {
    const keys = this.#deps.keys.current(queue);
    return keys?.deliveredAt(offset) ?? this.of(queue)?.unfinished.find((message) => message.offset === offset);
  }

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

  /** Returns the newest entry of a message that was popped without order. */
  jobAt({ group, queueId, topic }: GroupQueue, offset: number): Unfinished | undefined {
    return this.#deps.queues.find(topic, group, queueId)?.jobs.all(offset)[0]?.at(offset);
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

  /** For UnconsumedMessages: a group that is ordered by key has also finished messages beyond its offset. */
  scannedKeys(queue: GroupQueue): Pick<KeyQueue, 'scanned' | 'unfinishedBetween'> | undefined {
    return this.#deps.keys.current(queue);
  }

  /** Returns undefined unless the group is ordered by key, and has scanned the message or an unfinished one of its key. */
  keyHeadOf(group: string, message: StoredMessage): KeyHead | 'finished' | undefined {
    return this.#deps.keys.headBefore(group, message);
  }

  #lockOf(queue: GroupQueue): ReadLock | undefined {
    const { orders, queues } = this.#deps;
    const table = orders.byKey.peek(queue)?.table;
    return table?.isLocked ? table : queues.find(queue.topic, queue.group, queue.queueId);
  }

  /** After a change of the group's order, an ordered receipt may be from under the former one. */
  #trackerOf(receipt: Receipt): Tracker<never> {
    const { groups, keys, orders } = this.#deps;
    const { byKey, byQueue } = orders;
    if (byQueue.lastPop(receipt) !== undefined) return byQueue;
    return byKey.peek(receipt) || isOrderedByKey(groups.find(receipt.group)) ? keys : byQueue;
  }
}

function isOrdered({ handle }: Receipt): boolean {
  return handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE;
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

// The part of PendingMessages that a pop uses while it has locked a queue. It says whether the pop may take messages,
// and records the messages that the pop takes. A pop that is ordered by sharding key then works directly on its key
// table (pop/key-visit.ts).

import type { Clock } from '../../../common/index.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { KeyQueue } from '../by-key/key-queue.ts';
import type { OrderInfo } from '../by-queue/order-info.ts';
import type { Leases } from '../popped/leases.ts';
import { type Handout, MessageState } from '../popped/open-message.ts';
import type { JobTracker, Taken } from '../unordered/job-tracker.ts';
import type { LateResult, LateResults } from '../unordered/late-results.ts';
import type { PopQueue } from '../unordered/pop-queue.ts';
import type { QueueLevelConsumerManager } from './queue-level-consumer-manager.ts';

interface Dependencies extends Pick<ConsumptionTables, 'offsets' | 'topics'> {
  readonly clock: Clock;
  readonly jobs: JobTracker;
  readonly late: LateResults;
  readonly leases: Leases;
  readonly orders: QueueLevelConsumerManager;
}

type Terms = Pick<Handout, 'attemptId' | 'invisibleTimeMs' | 'isLease'>;

export class Handouts {
  readonly #deps: Dependencies;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * Restarts a queue at the offset of a reset, and forgets its earlier pops. Popped messages that have a stored check
   * point stay tracked, and will still be retried unless they are acknowledged.
   */
  restartAt(queue: PopQueue, offset: number): void {
    this.#deps.orders.clearBlock(queue);
    queue.clear();
    queue.commit(offset);
    queue.jobs.forgetInFlight();
  }

  // --- Unordered pops

  /** Records an unordered pop. If that fails, returns the reason, and the pop must not deliver these messages. */
  take(taken: Taken, handout: Handout): string | undefined {
    return this.#deps.jobs.take(taken, handout);
  }

  /**
   * Returns the first range of messages whose invisible time is over and for which no check point could be stored. Such
   * messages are popped again from their own queue, instead of going through the retry topic.
   */
  dueAgain(queue: PopQueue): { offset: number; count: number } | undefined {
    return this.#deps.jobs.unstored.due(queue);
  }

  /**
   * Records the redelivery of a message for which no check point could be stored (see `dueAgain`). Returns the number
   * of its earlier attempts.
   */
  takeAgain(queue: PopQueue, offset: number, handout: Handout): number {
    return this.#deps.jobs.unstored.poppedAgain(queue, offset, handout);
  }

  /**
   * Stops tracking a popped message that is due for redelivery (see `dueAgain`) but no longer exists in the store. No
   * consumer could ever acknowledge that message.
   */
  giveUp(queue: PopQueue, offset: number): void {
    this.#deps.jobs.unstored.acknowledge(queue, [offset]);
  }

  /**
   * A consumer may report a result after its lease (an invisible time that it keeps renewing) has expired and a retry
   * has been stored. Returns that result, if any, for the retry at this physical offset.
   */
  lateResultOf(physicalOffset: number): LateResult | undefined {
    return this.#deps.late.ofRetry(physicalOffset);
  }

  // --- Ordered pops

  /**
   * Returns whether a queue is blocked by the invisible messages of its last ordered pop. A client that repeats the
   * `attemptId` of that pop is not blocked.
   */
  isQueueOut(queue: GroupQueue, attemptId: string | undefined): boolean {
    return this.#deps.orders.byQueue.isBlocked(queue, attemptId, 0);
  }

  /**
   * Returns the state of a queue's sharding keys, provided that its first unfinished message is at `offset`. Also
   * arranges for waiting requests to be woken when the next message of a key becomes available.
   */
  watchKeys(queue: GroupQueue, offset: number): Pick<KeyQueue, 'available'> | undefined {
    const { byKey } = this.#deps.orders;
    const keys = byKey.peek(queue);
    if (keys?.lowest !== offset) return undefined;
    byKey.watch(keys.table);
    return keys;
  }

  /**
   * Returns whether an ordered pop must wait for an earlier pop that was ordered by queue. Just after a crash or a
   * failover, a lease (a pop that its consumer keeps renewing) must also wait, because consumers may hold messages that
   * this master has no record of.
   */
  isBlockedByQueue(queue: PopQueue, { attemptId, invisibleTimeMs, isLease }: Terms, isByKey: boolean): boolean {
    const { leases, orders } = this.#deps;
    if (isLease && leases.awaitsUnknown && !queue.isNew) return true;
    if (orders.byQueue.isBlocked(queue, isByKey ? undefined : attemptId, invisibleTimeMs)) return true;
    return orders.byQueue
      .list(queue)
      .some(({ popTime, state }) => state === MessageState.LEASED && leases.protects(popTime));
  }

  /**
   * Removes the state of a queue's sharding keys, after its group has switched from ordering by key to ordering by
   * queue. Returns false, and keeps the state, while a consumer still holds a message of any key. Waiting pops are
   * woken when that message is finished or due.
   */
  leaveOrderByKey(queue: PopQueue, offset: number): boolean {
    const { clock, orders } = this.#deps;
    const keys = orders.byKey.find(queue, offset);
    if (keys === undefined) return true;
    orders.byKey.watch(keys.table);
    if (keys.open.items.some((key) => key.isHeld(clock.now()))) return false;
    orders.byKey.remove(keys);
    return true;
  }

  /**
   * Starts to track the group's messages in a queue by sharding key. If the queue was ordered by queue until now, its
   * messages keep their counts of attempts.
   */
  enterOrderByKey(queue: PopQueue): void {
    const { offsets, orders, topics } = this.#deps;
    const keys = orders.byKey.of(queue, queue.committed, topics.select(queue.topic)?.isBatchQueue);
    keys.before ??= orders.byQueue.lastPop(queue);
    orders.byQueue.remove(queue);
    offsets.find(queue.group, queue.topic)?.flows?.delete(queue.queueId);
  }

  lastByQueue(queue: PopQueue): OrderInfo | undefined {
    return this.#deps.orders.byQueue.lastPop(queue);
  }

  takeByQueue({ group, queueId, topic }: PopQueue, offsets: readonly number[], handout: Handout): void {
    this.#deps.orders.byQueue.take({ group, topic, queueId, offsets }, handout);
  }
}

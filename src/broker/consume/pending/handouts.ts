// The part of the account that a pop uses while it has locked a queue: whether it may take messages, and which it took.
// A pop by key goes on with the table of its keys (pop/key-visit.ts).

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

  /** Forgets the pops of a queue whose offset has been reset. Jobs with a record stay, and will come back. */
  restartAt(queue: PopQueue, offset: number): void {
    this.#deps.orders.clearBlock(queue);
    queue.clear();
    queue.commit(offset);
    queue.jobs.forgetInFlight();
  }

  // --- Without order

  /** Returns why the pop can't be remembered, in which case it must deliver nothing. */
  take(taken: Taken, handout: Handout): string | undefined {
    return this.#deps.jobs.take(taken, handout);
  }

  /** Returns the first run of jobs that must be popped again from their own queue, because they have no record. */
  dueAgain(queue: PopQueue): { offset: number; count: number } | undefined {
    return this.#deps.jobs.unstored.due(queue);
  }

  /** Returns how often such a job has come back. */
  takeAgain(queue: PopQueue, offset: number, handout: Handout): number {
    return this.#deps.jobs.unstored.poppedAgain(queue, offset, handout);
  }

  /** Ends such a job if its message no longer exists, so that nobody can acknowledge it. */
  giveUp(queue: PopQueue, offset: number): void {
    this.#deps.jobs.unstored.acknowledge(queue, [offset]);
  }

  /** Returns what a consumer has reported on an expired lease, after the retry at this position was made of it. */
  lateResultOf(physicalOffset: number): LateResult | undefined {
    return this.#deps.late.ofRetry(physicalOffset);
  }

  // --- In order

  /** Whether the last pop by queue still hides messages, unless it was this attempt. */
  isQueueOut(queue: GroupQueue, attemptId: string | undefined): boolean {
    return this.#deps.orders.byQueue.isBlocked(queue, attemptId, 0);
  }

  /** Returns the keys of a queue if they begin at `offset`, and has waiting requests woken when one becomes free. */
  watchKeys(queue: GroupQueue, offset: number): Pick<KeyQueue, 'available'> | undefined {
    const { byKey } = this.#deps.orders;
    const keys = byKey.peek(queue);
    if (keys?.lowest !== offset) return undefined;
    byKey.watch(keys.table);
    return keys;
  }

  /** Whether an earlier pop by queue blocks an ordered pop, or may do so for all that this master knows. */
  isBlockedByQueue(queue: PopQueue, { attemptId, invisibleTimeMs, isLease }: Terms, isByKey: boolean): boolean {
    const { leases, orders } = this.#deps;
    if (isLease && leases.awaitsUnknown && !queue.isNew) return true;
    if (orders.byQueue.isBlocked(queue, isByKey ? undefined : attemptId, invisibleTimeMs)) return true;
    return orders.byQueue
      .list(queue)
      .some(({ popTime, state }) => state === MessageState.LEASED && leases.protects(popTime));
  }

  /**
   * Ends the former order by key of a queue that is popped by queue from `offset` on. Returns false while one of its keys
   * is out. The waiting pops are woken when that ends.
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

  /** Gives a queue its part in the table of keys, which takes over the attempts of a former pop by queue. */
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

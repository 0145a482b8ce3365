// Applies the requests that carry a receipt handle: acknowledgements, and changes of the invisible time. Each request is
// passed to the tracker that is responsible for its kind of pop.

import { POP_ORDER_REVIVE_QUEUE, type PopCheckPoint } from '../../../message/index.ts';
import type { FailingGroups } from '../../state/progress/failing-groups.ts';
import type { Change, Changed, Receipt } from '../popped/tracker.ts';
import type { JobTracker } from '../unordered/job-tracker.ts';
import type { LateResults } from '../unordered/late-results.ts';
import { type AdoptionDependencies, adoptIfUnknown } from './adoption.ts';
import { changeOrdered, orderedTrackerOf, readLockOf } from './ordered-trackers.ts';
import type { PendingQueries } from './queries.ts';

export interface ReceiptDependencies extends AdoptionDependencies {
  readonly failing: FailingGroups;
  readonly jobs: JobTracker;
  readonly late: LateResults;
}

export class Receipts {
  readonly #deps: ReceiptDependencies;
  readonly #queries: PendingQueries;

  constructor(deps: ReceiptDependencies, queries: PendingQueries) {
    this.#deps = deps;
    this.#queries = queries;
  }

  /**
   * Returns whether an acknowledgement or a change with this receipt can be applied immediately. If not, the caller
   * must use `whenReady`.
   */
  isReady(receipt: Receipt): boolean {
    const { leases } = this.#deps;
    return (
      !isOrdered(receipt) || (!leases.mayAdopt(receipt.handle.popTime) && !readLockOf(this.#deps, receipt)?.isLocked)
    );
  }

  /**
   * Calls `run` once no pop is reading the queue. If the receipt is from a pop that this master has no record of, the
   * broker first records that delivery, where this is safe (adoption.ts).
   */
  whenReady(receipt: Receipt, offset: number, isLease: boolean, run: () => void): void {
    const lock = readLockOf(this.#deps, receipt);
    if (lock?.isLocked) lock.whenFree(() => this.whenReady(receipt, offset, isLease, run));
    else adoptIfUnknown(this.#deps, receipt, offset, isLease, run);
  }

  /**
   * Acknowledges messages of one pop, and returns the reason if that fails. For an unordered pop this stores a record,
   * and the client may be answered only once that record is durable. With `isBatch`, even a single offset is stored in
   * the batch format.
   */
  acknowledge(receipt: Receipt, offsets: readonly number[], isBatch?: boolean): string | undefined {
    const { clock, failing, jobs, orders, queues } = this.#deps;
    if (!isOrdered(receipt)) return jobs.acknowledge(receipt, offsets, isBatch);
    const tracker = orderedTrackerOf(this.#deps, receipt);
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

  /**
   * Acknowledges a message of an unordered pop that exists only in memory. Returns false if the acknowledgement has to
   * be stored instead.
   */
  acknowledgeInMemory(receipt: Receipt, offset: number): boolean {
    return this.#deps.jobs.acknowledgeInMemory(receipt, [offset]);
  }

  /** Returns whether a receipt stands for a delayed retry, which can be acknowledged after its message has expired. */
  hasDelayedRetry(receipt: Receipt, offset: number): boolean {
    const { jobs } = this.#deps;
    return jobs.hasDelayedRetry({ ...receipt, handle: jobs.latestHandle(receipt, offset) }, offset);
  }

  /**
   * Returns the queue offset below which the receipt of a pop can be trusted although this broker has no record of that
   * pop. Such a receipt can refer only to a message that was stored before this broker became master, and whose offset
   * has not been reused since the pop, after a data loss or the deletion of the topic.
   */
  inheritedEnd({ group, handle: { popTime }, queueId, topic }: Receipt): number {
    const { leases, offsets, store } = this.#deps;
    if (popTime <= (offsets.starts.topicDeletedMs(group, topic) ?? 0)) return 0;
    return store.offsetAtPosition(topic, queueId, Math.min(leases.inheritedTo, offsets.losses.reusedSince(popTime)));
  }

  /**
   * Changes the invisible time of a message from an unordered pop. Returns a promise if the change reports a failure
   * whose retry may have to be stored in the timer, because the message must then be read.
   */
  change(change: Change): Changed | string | Promise<Changed | string> {
    return this.#deps.jobs.changeOrDelay(change);
  }

  /**
   * Changes the invisible time of an ordered message for its consumer. A reported failure is also added to the group's
   * failure statistics.
   */
  changeInOrder(change: Change): Changed | string {
    const changed = changeOrdered(this.#deps, change);
    if (change.reason.kind === 'failure' && typeof changed !== 'string' && changed.outcome === 'changed') {
      const { group, handle, offset, topic } = change;
      this.#deps.failing.orderedPopFailed(
        topic,
        group,
        handle.popTime,
        this.#queries.orderedAt(change, offset)?.attempts ?? 1,
      );
    }
    return changed;
  }

  /**
   * Returns the check point of an unordered lease (a pop that its consumer keeps renewing) that has expired, or
   * undefined if the lease still holds. If the consumer repeats a change with an outdated handle, the newest lease of
   * the message is checked.
   */
  overdueLease(change: Change): PopCheckPoint | undefined {
    const { clock, jobs } = this.#deps;
    const { invisibleTimeMs, popTime } = jobs.latestHandle(change, change.offset);
    if (clock.now() < popTime + invisibleTimeMs) return undefined;
    return jobs.checkPointOf(change, change.offset, { popTime, invisibleTimeMs, isLease: true });
  }

  /**
   * Notes that a consumer's lease (an invisible time that it keeps renewing) expired before the message reached a
   * handler. That delivery will then not count as an attempt.
   */
  reportUnseen(change: Change): void {
    const { jobs, late } = this.#deps;
    late.report({ ...change, handle: jobs.latestHandle(change, change.offset) }, change.offset, 'unseen');
  }
}

function isOrdered({ handle }: Receipt): boolean {
  return handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE;
}

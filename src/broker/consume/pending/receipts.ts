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

  /** Whether a receipt can be settled now. Otherwise the caller must go through `whenReady`. */
  isReady(receipt: Receipt): boolean {
    const { leases } = this.#deps;
    return (
      !isOrdered(receipt) || (!leases.mayAdopt(receipt.handle.popTime) && !readLockOf(this.#deps, receipt)?.isLocked)
    );
  }

  /** Calls `run` when no pop is reading the queue, and the delivery has been adopted if that is needed and safe. */
  whenReady(receipt: Receipt, offset: number, isLease: boolean, run: () => void): void {
    const lock = readLockOf(this.#deps, receipt);
    if (lock?.isLocked) lock.whenFree(() => this.whenReady(receipt, offset, isLease, run));
    else adoptIfUnknown(this.#deps, receipt, offset, isLease, run);
  }

  /** Without order, the answer must wait for the log. With `isBatch`, even one offset is stored as a batch. */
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
}

function isOrdered({ handle }: Receipt): boolean {
  return handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE;
}

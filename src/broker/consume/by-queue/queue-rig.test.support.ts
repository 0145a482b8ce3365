// Drives a QueueTracker on one queue, with a table of offsets that has only that queue.

import type { FakeClock } from '../../../common/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { ChangeOutcome, ChangeReason } from '../popped/open-message.ts';
import type { Receipt } from '../popped/tracker.ts';
import type { QueueTracker, QueueTrackerDependencies } from './queue-tracker.ts';

export const QUEUE: GroupQueue = { topic: 'T', group: 'G', queueId: 1 };

export class QueueRig {
  committed = 0;
  tracker!: QueueTracker;
  readonly clock: FakeClock;
  readonly offsets: QueueTrackerDependencies['offsets'] = {
    commit: (_peer, _group, _topic, _queueId, offset) => {
      this.committed = offset;
    },
    find: () => undefined,
    hasReset: () => false,
    query: () => this.committed,
  };

  constructor(clock: FakeClock) {
    this.clock = clock;
  }

  /** Returns how often each message was delivered before. */
  readonly pop = (attemptId: string | undefined, offsets: number[], invisibleTimeMs = 1000): number[] => {
    this.committed = offsets[0]!;
    this.tracker.take({ ...QUEUE, offsets }, { attemptId, popTime: this.clock.now(), invisibleTimeMs, isLease: false });
    return this.tracker.list(QUEUE).map(({ attempts }) => attempts - 1);
  };

  readonly blocked = (attemptId?: string): boolean => this.tracker.isBlocked(QUEUE, attemptId, 1000);

  /** Returns the group's offset, or the refusal. */
  readonly ack = (offset: number, popTime: number): number | string =>
    this.tracker.acknowledge(receiptOf(popTime), [offset]) ?? this.committed;

  readonly change = (
    offset: number,
    popTime: number,
    invisibleTimeMs: number,
    kind: ChangeReason['kind'] = 'renewal',
  ): ChangeOutcome =>
    this.tracker.change({ ...receiptOf(popTime), offset, invisibleTimeMs, isLease: false, reason: { kind } }).outcome;
}

function receiptOf(popTime: number): Receipt {
  return { ...QUEUE, handle: { popTime, invisibleTimeMs: 1000, reviveQueueId: 999, startOffset: 0 } };
}

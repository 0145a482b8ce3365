// Tracks the pops that are ordered by sharding key. The group's offset in each queue is the offset of the queue's first
// unfinished message.

import type { Clock } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { isOrderedByKey } from '../../../protocol/index.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { type Handout, MessageState } from '../popped/open-message.ts';
import {
  type Change,
  type Changed,
  changedInOrder,
  type Receipt,
  type Tracker,
  type Unfinished,
} from '../popped/tracker.ts';
import type { KeyOrders } from './key-orders.ts';
import type { KeyQueue, QueueKey } from './key-queue.ts';
import { headOf } from './key-table.ts';

/** The group's offset in a queue. */
interface QueueOffset {
  readonly committed: number;
  readonly hasReset: boolean;
  commit(offset: number): void;
}

/**
 * `head` is the first unfinished message of a sharding key, which blocks the key's later messages. At least `ahead`
 * messages of the key come before the message that the caller asked about.
 */
export interface KeyHead {
  readonly head: Unfinished & { readonly queue: GroupQueue };
  readonly ahead: number;
}

interface Dependencies extends Pick<ConsumptionTables, 'groups' | 'offsets'> {
  readonly clock: Clock;
  readonly queues: { of(topic: string, group: string, queueId: number): QueueOffset };
  readonly tables: KeyOrders;
}

/**
 * While a pop is reading a KeyTable (the state of a group's sharding keys in one topic), only `matchesOffsets`,
 * `headBefore`, `take` and `list` may be called for that table. All other calls must wait for the table's lock.
 */
export class KeyTracker implements Tracker<QueueKey> {
  readonly #deps: Dependencies;
  #isCommitting = false;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.offsets.whenChanged(({ group, topic }) => {
      if (!this.#isCommitting) deps.tables.queuesOf(topic, group)?.[0]?.table.matching.delete(topic);
    });
  }

  /**
   * Returns whether each of a topic's first `count` queues has a verified state that begins at the group's offset. A
   * positive result is cached until something other than `commit` changes an offset, so that a pop need not check every
   * queue.
   */
  matchesOffsets(topic: string, group: string, count: number): boolean {
    const queues = this.#deps.tables.queuesOf(topic, group);
    const offsets = this.#deps.offsets.find(group, topic);
    if (queues?.[0] === undefined || offsets === undefined || offsets.resets !== undefined) return false;
    const { matching } = queues[0].table;
    if (matching.get(topic) === count) return true;
    for (let queueId = 0; queueId < count; queueId++) {
      const queue = queues[queueId];
      if (!queue?.isVerified || queue.lowest !== offsets.committed.get(queueId)) return false;
    }
    matching.set(topic, count);
    return true;
  }

  /** Finds the first unfinished message that has the same sharding key as `message`. See `PendingQueries.keyHeadOf`. */
  headBefore(group: string, message: StoredMessage): KeyHead | 'finished' | undefined {
    const { queueId, queueOffset, topic } = message;
    const queue = this.current({ group, queueId, topic });
    if (queue === undefined || queueOffset < queue.lowest) return undefined;
    const name = queue.nameOf(message.queueOffset, message.properties);
    const own = queue.find(name);
    if (queueOffset < (own?.offset ?? queue.scanned)) return 'finished';
    const first = queue.table.siblingsOf(name || queue.keyless);
    const head = own?.line === undefined ? first && headOf(first) : own;
    if (head === undefined || head.state === MessageState.SEARCHING) return undefined;
    if (head === own && head.offset === queueOffset) return { head, ahead: 0 };
    const rank = queue.rankOf(message.physicalOffset);
    return { head, ahead: 1 + (head.later?.filter((value, at) => at % 2 === 1 && value < rank).length ?? 0) };
  }

  take(key: QueueKey, handout: Handout): undefined {
    key.queue.deliver(key, handout);
  }

  acknowledge(receipt: Receipt, offsets: readonly number[]): undefined {
    const queue = this.#find(receipt);
    if (queue === undefined) return;
    for (const offset of offsets) {
      const key = queue.deliveredAt(offset);
      // An acknowledgement of an earlier delivery is ignored. If the message was delivered again, its sharding key
      // stays blocked until the current consumer has finished.
      if (key?.popTime === receipt.handle.popTime) queue.finish(key);
    }
    this.changed(queue);
  }

  change(change: Change): Changed {
    const dueMs = this.#deps.clock.now() + change.invisibleTimeMs;
    const key = this.#find(change)?.deliveredAt(change.offset);
    if (key?.popTime !== change.handle.popTime) return changedInOrder(change, 'stale', dueMs);
    const outcome = key.queue.change(key, change.reason, dueMs);
    // A lease is a pop that the client renews while its handler runs. If a change of the invisible time is not marked
    // as part of a lease, the application has chosen the time itself, so the message no longer counts as leased.
    // Unordered pops have the same rule.
    if (key.isLeased && !change.isLease) key.state = MessageState.DELIVERED;
    this.changed(key.queue);
    return changedInOrder(change, outcome, dueMs);
  }

  list(place: GroupQueue): readonly QueueKey[] {
    return this.current(place)?.open.items ?? [];
  }

  /**
   * Returns the state of a queue's sharding keys, or undefined if there is none or if the group's next pop would
   * discard it.
   */
  current(place: GroupQueue): KeyQueue | undefined {
    const { groups, offsets, tables } = this.#deps;
    const { group, queueId, topic } = place;
    const queue = tables.peek(place);
    if (queue === undefined || offsets.hasReset(group, topic, queueId)) return undefined;
    if (!queue.isRetry && !isOrderedByKey(groups.find(group))) return undefined;
    const committed = offsets.query(group, topic, queueId);
    // A replica receives the sharding keys and the group's offset at different times. If the keys are ahead of the
    // offset, they are not used yet, but they must not be discarded either.
    if (committed <= queue.lowest) return committed === queue.lowest ? queue : undefined;
    return committed >= queue.scanned ? undefined : tables.find(place, committed);
  }

  /**
   * Commits the offset of the queue's first unfinished message as the group's offset, and marks the queue's state for
   * saving.
   */
  commit(queue: KeyQueue): void {
    const popped = this.#deps.queues.of(queue.topic, queue.group, queue.queueId);
    this.#isCommitting = true;
    try {
      if (!popped.hasReset) popped.commit(queue.lowest);
    } finally {
      this.#isCommitting = false;
    }
    this.#deps.tables.changedQueue(queue);
  }

  /**
   * Commits the group's offset after a change of a queue's sharding keys, and wakes the pops for which a message may
   * have become available.
   */
  changed(queue: KeyQueue): void {
    this.commit(queue);
    // If the group has switched to ordering by queue, its pops may be blocked until the messages that were delivered
    // under ordering by sharding key are finished.
    if (!isOrderedByKey(this.#deps.groups.find(queue.group))) queue.table.queuesToWake.add(queue);
    this.#deps.tables.watch(queue.table);
  }

  #find(place: GroupQueue): KeyQueue | undefined {
    const { queues, tables } = this.#deps;
    return tables.peek(place) && tables.find(place, queues.of(place.topic, place.group, place.queueId).committed);
  }
}

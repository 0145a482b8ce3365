// The account of unfinished messages. It passes each receipt to the keeper of its pop, and tells the rest of the broker
// what is unfinished. Nothing outside consume/ knows the keepers.

import { type Clock, isSlaveRole, sumBy, Waiter } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { normalTopicOf, POP_ORDER_REVIVE_QUEUE } from '../../../message/index.ts';
import { isOrderedByKey, isRetryTopic } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import {
  type Change,
  type Changed,
  changedInOrder,
  type Keeper,
  keylessName,
  type Receipt,
  type Unfinished,
} from '../popped/keeper.ts';
import { MessageState } from '../popped/open-message.ts';
import type { AccountDependencies, KeyedQueue, KeyHead, Lock, SampledKey, WaitingCopy } from './sources.ts';

/** How a group stands in a queue that it pops. It is valid until the next `await`. */
export interface QueueAccount {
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
  readonly copies: readonly WaitingCopy[];
  /** The number of all of them, and of those that wait for a retry. */
  readonly count: number;
  readonly retrying: number;
}

export class Account {
  readonly #deps: AccountDependencies;

  constructor(deps: AccountDependencies) {
    this.#deps = deps;
  }

  /** Whether a receipt can be settled now. Otherwise the caller must go through `whenReady`. */
  isReady(receipt: Receipt): boolean {
    const { pop } = this.#deps;
    return !isOrdered(receipt) || (!pop.leases.mayAdopt(receipt.handle.popTime) && !this.#lockOf(receipt)?.isLocked);
  }

  /** Calls `run` when no pop is reading the queue, and the delivery has been adopted if that is needed and safe. */
  whenReady(receipt: Receipt, offset: number, isLease: boolean, run: () => void): void {
    const lock = this.#lockOf(receipt);
    if (lock?.isLocked) lock.whenFree(() => this.whenReady(receipt, offset, isLease, run));
    else this.#deps.adoptIfUnknown(receipt, offset, isLease, run);
  }

  acknowledge(receipt: Receipt, offsets: readonly number[]): string | undefined {
    const { byQueue } = this.#deps.pop.order;
    const keeper = this.#keeperOf(receipt);
    const isUnknown = keeper === byQueue && byQueue.lastPop(receipt) === undefined;
    const provenEnd = isUnknown ? this.inheritedEnd(receipt) : undefined;
    const proven = provenEnd === undefined ? offsets : offsets.filter((offset) => offset < provenEnd);
    const fault = keeper.acknowledge(receipt, proven);
    if (isOrdered(receipt) && fault === undefined) this.#deps.pop.queues.noteAcknowledged(receipt, proven);
    return fault;
  }

  /**
   * A receipt of a pop that this master does not know can name only a message that it has inherited, and that no loss or
   * deletion has replaced since that pop. Returns the queue offset at which those messages end.
   */
  inheritedEnd({ group, handle: { popTime }, queueId, topic }: Receipt): number {
    const { offsets, pop, store } = this.#deps;
    if (popTime <= (offsets.starts.topicDeletedMs(group, topic) ?? 0)) return 0;
    return store.offsetAtPosition(
      topic,
      queueId,
      Math.min(pop.leases.inheritedTo, offsets.losses.reusedSince(popTime)),
    );
  }

  change(change: Change): Changed | string {
    const { clock, offsets } = this.#deps;
    const { group, invisibleTimeMs, offset, queueId, topic } = change;
    if (
      isOrdered(change) &&
      (offset < offsets.query(group, topic, queueId) || offsets.hasReset(group, topic, queueId))
    ) {
      return changedInOrder(change, 'stale', clock.now() + invisibleTimeMs);
    }
    return this.#keeperOf(change).change(change);
  }

  /** Ends an ordered message on the broker's own behalf. Resolves to false if it is no longer delivered and unfinished. */
  finish(queue: GroupQueue, offset: number): Promise<boolean> {
    const lock = this.#lockOf(queue);
    if (lock?.isLocked) return new Promise((resolve) => lock.whenFree(() => resolve(this.finish(queue, offset))));
    const { popTime = 0 } = this.of(queue)?.unfinished.find((message) => message.offset === offset) ?? {};
    const handle = { popTime, invisibleTimeMs: 0, reviveQueueId: POP_ORDER_REVIVE_QUEUE, startOffset: offset };
    const receipt = { group: queue.group, topic: queue.topic, queueId: queue.queueId, handle };
    return Promise.resolve(popTime > 0 && this.#keeperOf(receipt).acknowledge(receipt, [offset]) === undefined);
  }

  /** Returns undefined if nothing is known about pops of the queue. */
  orderOf(queue: GroupQueue): QueueAccount['order'] | undefined {
    const { keys, order, queues } = this.#deps.pop;
    if (keys.current(queue) !== undefined) return 'key';
    if (order.byQueue.lastPop(queue) !== undefined) return 'queue';
    return queues.find(queue.topic, queue.group, queue.queueId) && 'none';
  }

  /** Works like `orderOf`, but also returns undefined while a reset is pending. */
  of(queue: GroupQueue): QueueAccount | undefined {
    const { offsets, pop } = this.#deps;
    const { group, queueId, topic } = queue;
    const order = this.orderOf(queue);
    if (order === undefined || offsets.hasReset(group, topic, queueId)) return undefined;
    const popped = pop.queues.find(topic, group, queueId);
    const keys = pop.keys.current(queue);
    const committed = offsets.query(group, topic, queueId);
    const all = order === 'none' ? [] : { queue: pop.order.byQueue, key: pop.keys }[order].list(queue);
    // A pulling member or a tool may have moved the offset past the last pop.
    const ordered = order === 'queue' ? all.filter(({ offset }) => offset >= committed) : all;
    if (order === 'queue' && popped === undefined && ordered.length === 0) return undefined;
    return {
      order,
      // Without an order the list can be long, and most callers don't need it.
      get unfinished() {
        return order === 'none' ? pop.checkPoints.list(queue) : ordered;
      },
      readTo: keys?.scanned ?? Math.max(popped?.latest ?? -1, pop.order.byQueue.lastPop(queue)?.end ?? 0),
      isFull: keys?.isFull ?? false,
      usedMs: popped?.usedMs ?? 0,
      newestDoneSinceMs: popped?.open.newestDoneSinceMs ?? 0,
    };
  }

  /** Until this is true, `outstanding` may lack messages. A slave keeps no account. */
  get isKnown(): boolean {
    return this.#deps.pop.rebuild.isKnown;
  }

  /** Whether this is a master that has yet to rebuild its account. */
  get isRebuilding(): boolean {
    return !isSlaveRole(this.#deps.store.config.brokerRole) && !this.isKnown;
  }

  /** Waits for the end of a rebuild, but at most for `limitMs`. */
  async rebuilt(clock: Clock, limitMs: number): Promise<void> {
    if (!this.#deps.pop.rebuild.isUnderway) return;
    const waiter = new Waiter(clock);
    const stopListening = this.#deps.pop.rebuild.whenDone(() => waiter.wakeAll());
    await waiter.sleep(limitMs);
    stopListening();
  }

  /**
   * Lag, retention, moves and drains all ask this, whatever order the group has by now. The messages from `unreadFrom` on
   * are left out: after a crash or a reset, the group's offset may stand before a message that has a check point.
   */
  outstanding(queue: GroupQueue, unreadFrom: number): Outstanding {
    const { pop, store } = this.#deps;
    const { group, queueId, topic } = queue;
    const popped = pop.checkPoints.list(queue).filter(({ offset }) => offset < unreadFrom);
    const copies = pop.copies.list(queue);
    // A retry that has just been stored is not in its queue yet.
    const isRetry = isRetryTopic(topic) && normalTopicOf(topic, group) !== topic;
    const arriving = isRetry
      ? store.maxOffsetInQueue(topic, queueId, false) - store.maxOffsetInQueue(topic, queueId)
      : 0;
    const coming = copies.length + Math.max(0, arriving);
    const failed = sumBy(popped, ({ state }) => Number(state === MessageState.FAILED));
    return { popped, copies, count: popped.length + coming, retrying: failed + coming };
  }

  /** Whether any popped message of the queue is unfinished. */
  hasPopped({ group, queueId, topic }: GroupQueue): boolean {
    const queue = this.#deps.pop.queues.find(topic, group, queueId);
    return queue !== undefined && queue.inFlight + queue.open.size > 0;
  }

  /** Whether a group has acknowledged a message in any queue of a topic since a time. */
  hasAcknowledged(topic: string, group: string, sinceMs: number): boolean {
    return this.#deps.pop.queues.hasAcknowledged(topic, group, sinceMs);
  }

  /** Returns when a consumer last said that it has no free slot. */
  busyMs(topic: string, group: string): number {
    return this.#deps.pop.queues.find(topic, group, 0)?.busyMs ?? 0;
  }

  sampledKeys(topic: string, group: string): SampledKey[] | undefined {
    return this.#deps.pop.keys.current({ topic, group, queueId: 0 })?.table.sample.list(this.#deps.clock.now());
  }

  /** For OwedMessages: a group that is ordered by key has also finished messages beyond its offset. */
  scannedKeys(queue: GroupQueue): Pick<KeyedQueue, 'scanned' | 'unfinishedBetween'> | undefined {
    return this.#deps.pop.keys.current(queue);
  }

  /** Returns undefined unless the group is ordered by key, and has scanned the message or an unfinished one of its key. */
  keyHeadOf(group: string, message: StoredMessage): KeyHead | 'finished' | undefined {
    return this.#deps.pop.keys.headBefore(group, message);
  }

  #lockOf(queue: GroupQueue): Lock | undefined {
    const { order, queues } = this.#deps.pop;
    const table = order.byKey.peek(queue)?.table;
    return table?.isLocked ? table : queues.find(queue.topic, queue.group, queue.queueId);
  }

  /** After a change of the group's order, a receipt may be from under the former one. */
  #keeperOf(receipt: Receipt): Keeper<never> {
    const { groups, pop } = this.#deps;
    const { byKey, byQueue } = pop.order;
    if (!isOrdered(receipt)) return pop.checkPoints;
    if (byQueue.lastPop(receipt) !== undefined) return byQueue;
    return byKey.peek(receipt) || isOrderedByKey(groups.find(receipt.group)) ? pop.keys : byQueue;
  }
}

function isOrdered({ handle }: Receipt): boolean {
  return handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE;
}

/** Returns the message that a connected consumer has had for longest, among those that are still invisible. */
export function oldestHeld({ unfinished }: QueueAccount, nowMs: number): Unfinished | undefined {
  let oldest: Unfinished | undefined;
  for (const message of unfinished) {
    if (message.isHeld(nowMs) && message.holder?.isOpen && message.sinceMs < (oldest?.sinceMs ?? nowMs)) {
      oldest = message;
    }
  }
  return oldest;
}

/** Whether a consumer has renewed a lease without order, which shows that its handler still runs. */
export function hasRenewedLease({ unfinished }: QueueAccount, nowMs: number): boolean {
  return unfinished.some(
    (one) => one.state === MessageState.LEASED && one.dueMs > nowMs && one.popTime !== one.sinceMs,
  );
}

/** Whether the copy of an ordered message may have successors in this queue of its topic. */
export function holdsBack({ count, name, total = count }: Unfinished, queueId: number): boolean {
  return total > count || name === keylessName(queueId);
}

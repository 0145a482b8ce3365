// Tracks the pops that are ordered by queue or by lite topic. A queue is blocked until the messages of its last pop are
// acknowledged or visible again. The group's offset is the offset of the first unacknowledged message.
//
//   popped 5 6 7 ─► acked 5 ─► offset 6 ─► acked 7 ─► offset 6 ─► acked 6 ─► offset 8, the queue is free

import type { Clock } from '../../../common/index.ts';
import { popQueueKey } from '../../../message/index.ts';
import type { ConsumerOffsetManager } from '../../state/offset/consumer-offset-manager.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { Handout, OpenMessage } from '../popped/open-message.ts';
import { type Change, type Changed, changedInOrder, type Receipt, type Tracker } from '../popped/tracker.ts';
import { OrderInfo } from './order-info.ts';

/** The state of a queue is kept this long after its last use. RocketMQ calls this CLEAN_SPAN_FROM_LAST. */
const KEPT_MS = 24 * 3600 * 1000;

export interface QueueTrackerDependencies {
  readonly clock: Clock;
  readonly offsets: Pick<ConsumerOffsetManager, 'commit' | 'find' | 'hasReset' | 'query'>;
  /**
   * Whether waiting pops are woken when an invisible time ends. When a lease expires, they are woken regardless of this
   * setting.
   */
  notifies(): boolean;
  free(queue: GroupQueue): void;
  /**
   * Called with the `topic@group` whose state has changed and must be saved. If this callback is missing, nothing is
   * saved, and a pop is forgotten once all its messages are acknowledged.
   */
  changed?(key: string): void;
}

export interface GroupOrder {
  readonly topic: string;
  readonly group: string;
  readonly queues: Map<number, OrderInfo>;
}

type Taken = GroupQueue & { readonly offsets: readonly number[] };

export class QueueTracker implements Tracker<Taken> {
  /** The last pop of each queue, by `topic@group`. An entry is removed together with its last queue. */
  readonly table: Map<string, GroupOrder> = new Map();
  /**
   * When this tracker began to record pops. Pops before this time were served before a restart, or by another master.
   */
  sinceMs: number;
  readonly #deps: QueueTrackerDependencies;
  #isRunning = false;

  constructor(deps: QueueTrackerDependencies) {
    this.#deps = deps;
    this.sinceMs = deps.clock.now();
  }

  /** Starts reporting queues that become free, including those that were blocked before the start. */
  start(): void {
    this.#isRunning = true;
    for (const [queue, info] of this.all()) this.#retime(queue, info);
  }

  stop(): void {
    this.#isRunning = false;
    for (const [, { timer }] of this.all()) timer?.cancel();
  }

  lastPop(queue: GroupQueue): OrderInfo | undefined {
    return this.table.size === 0 ? undefined : this.table.get(keyOf(queue))?.queues.get(queue.queueId);
  }

  /** Returns whether the last pop of a queue still blocks a new pop. RocketMQ calls this checkBlock. */
  isBlocked(queue: GroupQueue, attemptId: string | undefined, invisibleTimeMs: number): boolean {
    return this.lastPop(queue)?.blocks(attemptId, invisibleTimeMs, this.#deps.clock.now()) ?? false;
  }

  take(taken: Taken, handout: Handout): undefined {
    this.set(taken, new OrderInfo(handout, taken.offsets, this.#deps.clock.now(), this.lastPop(taken)));
  }

  acknowledge(receipt: Receipt, acknowledged: readonly number[]): string | undefined {
    const { offsets } = this.#deps;
    const { group, handle, queueId, topic } = receipt;
    const info = this.lastPop(receipt);
    if (info !== undefined && info.handout.popTime !== handle.popTime) return undefined;
    let fault: string | undefined;
    for (const offset of acknowledged) {
      const old = offsets.query(group, topic, queueId);
      // After a crash, it is not known which messages were delivered. The group's offset then advances only if it
      // points at exactly this message. RocketMQ advances past any acknowledged message, and so skips earlier messages.
      // The caller has checked that the offset has not been reused for another message (`Receipts.inheritedEnd`).
      if (offset < old || (info === undefined && offset > old)) continue;
      const next = info === undefined ? offset + 1 : info.acknowledge(offset);
      if (next === undefined) {
        fault ??= `offset is illegal, key:${popQueueKey(topic, group, queueId)}, old:${old}, commit:${offset}, next:-1`;
      } else if (!offsets.hasReset(group, topic, queueId)) {
        offsets.commit('ack', group, topic, queueId, next);
      }
    }
    if (info !== undefined) this.set(receipt, info);
    this.#reportIfFree(receipt);
    return fault;
  }

  change(change: Change): Changed {
    const { clock, offsets } = this.#deps;
    const { group, handle, offset, queueId, reason, topic } = change;
    const info = this.lastPop(change);
    const dueMs = clock.now() + change.invisibleTimeMs;
    const message = info?.unfinished.find((one) => one.offset === offset && one.popTime === handle.popTime);
    if (info === undefined || message === undefined) return changedInOrder(change, 'stale', dueMs);
    const outcome = message.change(reason, dueMs);
    // If the consumer gives the message back without having processed it, diagnosis must not count the next delivery as
    // a redelivery.
    const flows = offsets.find(group, topic)?.flows;
    if (reason.kind === 'unseen' && flows?.get(queueId)?.head === offset) flows.delete(queueId);
    this.set(change, info);
    this.#reportIfFree(change);
    return changedInOrder(change, outcome, dueMs);
  }

  list(queue: GroupQueue): OpenMessage[] {
    return this.lastPop(queue)?.unfinished ?? [];
  }

  set(queue: GroupQueue, info: OrderInfo): void {
    if (this.#deps.changed === undefined && info.unfinished.length === 0) return this.remove(queue);
    const { group, queueId, topic } = queue;
    const key = keyOf(queue);
    const { queues } = this.table.getOrInsertComputed(key, () => ({ topic, group, queues: new Map() }));
    queues.get(queueId)?.timer?.cancel();
    queues.set(queueId, info);
    this.#deps.changed?.(key);
    this.#retime({ group, queueId, topic }, info);
  }

  remove(queue: GroupQueue): void {
    const key = keyOf(queue);
    const queues = this.table.get(key)?.queues;
    queues?.get(queue.queueId)?.timer?.cancel();
    if (!queues?.delete(queue.queueId)) return;
    if (queues.size === 0) this.table.delete(key);
    this.#deps.changed?.(key);
  }

  removeIf(isRemoved: (queue: GroupQueue, info: OrderInfo) => boolean): void {
    for (const [queue, info] of this.all()) if (isRemoved(queue, info)) this.remove(queue);
  }

  /** Removes the queues that were not used for a day. RocketMQ calls this autoClean. */
  clean(): void {
    const oldestMs = this.#deps.clock.now() - KEPT_MS;
    this.removeIf((_, info) => info.lastConsumeMs < oldestMs && info.freeAtMs < oldestMs);
  }

  /** Forgets all pops. Called when the broker changes between master and slave. */
  forget(): void {
    this.sinceMs = this.#deps.clock.now();
    this.removeIf(() => true);
  }

  *all(): Generator<[GroupQueue, OrderInfo]> {
    for (const { group, queues, topic } of this.table.values()) {
      for (const [queueId, info] of queues) yield [{ group, queueId, topic }, info];
    }
  }

  #retime(queue: GroupQueue, info: OrderInfo): void {
    const { clock, notifies } = this.#deps;
    if (!this.#isRunning || !(info.handout.isLease || notifies())) return;
    const leftMs = info.freeAtMs - clock.now();
    if (leftMs <= 0) return;
    info.timer = clock.after(Math.min(leftMs, KEPT_MS), () => {
      // The timer may fire before the wall clock has reached the deadline. In that case it is set again.
      this.#retime(queue, info);
      this.#reportIfFree(queue);
    });
  }

  #reportIfFree(queue: GroupQueue): void {
    if (!this.isBlocked(queue, undefined, 0)) this.#deps.free(queue);
  }
}

function keyOf({ group, topic }: GroupQueue): string {
  return `${topic}@${group}`;
}

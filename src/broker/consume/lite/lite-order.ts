// Tracks which messages of each lite topic are delivered but not acknowledged. A group gets more messages from the
// queue only when all the delivered ones are acknowledged or visible again. The state is kept in memory only: after a
// restart, unacknowledged messages are delivered again. (Ordinary topics use pop/queue-level-consumer-manager.ts, which
// saves this state in a file.)
//
//   popped 5 6 7 ─► acked 5 ─► offset 6 ─► acked 7 ─► offset 6 ─► acked 6 ─► offset 8, the queue is free
//
// RocketMQ calls this MemoryConsumerOrderInfoManager, QueueLevelConsumerManager and
// QueueLevelConsumerOrderInfoLockManager.

import type { Clock, Timer } from '../../../common/index.ts';
import { Acknowledged, OrderInfo } from '../../state/offset/order-info.ts';

/** After this time, old state is removed. The messages became visible again long before. */
const FORGOTTEN_MS = 24 * 3600 * 1000;
/** No timer is set for longer than this, although clients may request longer times. */
const MAX_TIMER_MS = 3600 * 1000;

class Popped extends OrderInfo {
  /** This timer fires when the queue is free again. */
  timer: Timer | undefined;
}

export class LiteOrder {
  readonly #clock: Clock;
  readonly #table = new Map<string, Popped>();
  /** Pops before this time belong to an earlier run of the broker or to another master, and are not in the table. */
  #since: number;
  readonly #onFree: (queue: string, group: string) => void;

  /** `onFree` is called when the messages of a queue may be delivered again. */
  constructor(clock: Clock, onFree: (queue: string, group: string) => void) {
    this.#clock = clock;
    this.#since = clock.now();
    this.#onFree = onFree;
  }

  /**
   * Number of queues with unacknowledged messages, counted for each group. Unlike in RocketMQ, queues whose messages
   * are all acknowledged don't count.
   */
  get size(): number {
    return this.#table.size;
  }

  /**
   * Returns whether messages of an earlier pop are still outstanding. A repeated attempt of the same pop is not
   * blocked.
   */
  isBlocked(attemptId: string | undefined, queue: string, group: string, invisibleTime: number): boolean {
    return this.#table.get(keyOf(queue, group))?.blocks(attemptId, invisibleTime, this.#clock.now()) ?? false;
  }

  /** Returns how many attempts a message has had before the pop with this `attemptId`. */
  attemptsOf(attemptId: string | undefined, queue: string, group: string, offset: number): number {
    return this.#table.get(keyOf(queue, group))?.attemptsOf(offset, attemptId) ?? 0;
  }

  /** Records a pop. Returns for each message how often it was popped before. */
  popped(
    attemptId: string | undefined,
    queue: string,
    group: string,
    popTime: number,
    invisibleTime: number,
    offsets: readonly number[],
  ): number[] {
    const key = keyOf(queue, group);
    const before = this.#table.get(key);
    const popped = new Popped(attemptId, popTime, invisibleTime, offsets, this.#clock.now());
    before?.timer?.cancel();
    if (before !== undefined) popped.follow(before);
    this.#table.set(key, popped);
    this.#setTimer(popped, queue, group);
    return offsets.map((offset) => popped.consumed?.get(offset) ?? 0);
  }

  /**
   * Records an acknowledgement. Returns the offset to commit, ILLEGAL if the pop has no such message, or STALE if the
   * messages were popped again meanwhile. `committed` is the group's present offset. After a restart nothing is known
   * about the pop, so only an acknowledgement of the message at `committed` is accepted. RocketMQ accepts any, and so
   * skips earlier messages.
   */
  ack(queue: string, group: string, offset: number, popTime: number, committed: number): number {
    const popped = this.#table.get(keyOf(queue, group));
    if (popped === undefined) return offset === committed && popTime < this.#since ? offset + 1 : Acknowledged.ILLEGAL;
    const next = popped.acknowledge(offset, popTime);
    if (next > popped.offsets.at(-1)!) this.remove(queue, group);
    else if (next >= 0) this.#setTimer(popped, queue, group);
    return next;
  }

  /** Changes when one message becomes visible again. */
  changeVisible(queue: string, group: string, offset: number, popTime: number, visibleAt: number): void {
    const popped = this.#table.get(keyOf(queue, group));
    if (popped === undefined || popped.popTime !== popTime || !popped.offsets.includes(offset)) return;
    popped.nextVisible.set(offset, visibleAt);
    this.#timeChanged(popped, queue, group);
  }

  /** Changes when all outstanding messages become visible again. This pop is not counted as a delivery. */
  suspend(queue: string, group: string, popTime: number, visibleAt: number): void {
    const popped = this.#table.get(keyOf(queue, group));
    if (popped === undefined || popped.popTime !== popTime) return;
    for (const offset of popped.offsets) popped.note(offset, { kind: 'unseen' });
    popped.nextVisible.clear();
    // `isBlocked` would mistake a value of 0 or less for a time that was never set.
    popped.invisibleTime = Math.max(1, visibleAt - popTime);
    this.#timeChanged(popped, queue, group);
  }

  /** A client can make its messages visible immediately. No timer is set then, so the free queue is reported here. */
  #timeChanged(popped: Popped, queue: string, group: string): void {
    this.#setTimer(popped, queue, group);
    if (popped.timer === undefined) this.#onFree(queue, group);
  }

  /** Forgets the outstanding messages of a queue. */
  remove(queue: string, group: string): void {
    const key = keyOf(queue, group);
    this.#table.get(key)?.timer?.cancel();
    this.#table.delete(key);
  }

  /** Removes old state. */
  clean(): void {
    const oldest = this.#clock.now() - FORGOTTEN_MS;
    for (const [key, popped] of this.#table) {
      if (popped.lastConsumeMs >= oldest) continue;
      popped.timer?.cancel();
      this.#table.delete(key);
    }
  }

  /** Forgets all pops, at a stop or a change of role. */
  forget(): void {
    this.#since = this.#clock.now();
    for (const popped of this.#table.values()) popped.timer?.cancel();
    this.#table.clear();
  }

  /**
   * Returns the wall-clock time in ms at which the last unacknowledged message becomes visible again, or 0 if there is
   * none. RocketMQ calls this getMaxLockFreeTimestamp.
   */
  #freeAt(popped: Popped): number {
    return popped.offsets.reduce((latest, offset) => Math.max(latest, popped.hiddenUntil(offset) ?? 0), 0);
  }

  /**
   * Sets a timer for the moment when the queue is unblocked; otherwise nobody would pop the messages again. Unlike in
   * RocketMQ, this does not depend on enableNotifyAfterPopOrderLockRelease.
   */
  #setTimer(popped: Popped, queue: string, group: string): void {
    popped.timer?.cancel();
    popped.timer = undefined;
    const delay = this.#freeAt(popped) - this.#clock.now();
    if (delay <= 0) return;
    popped.timer = this.#clock.after(Math.min(delay, MAX_TIMER_MS), () => {
      if (this.#freeAt(popped) > this.#clock.now()) return this.#setTimer(popped, queue, group);
      popped.timer = undefined;
      this.#onFree(queue, group);
    });
  }
}

function keyOf(queue: string, group: string): string {
  return `${queue}@${group}`;
}

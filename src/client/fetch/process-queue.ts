// Holds the messages of one queue that are pulled and not consumed yet. The lowest of their offsets is saved, since a
// restart must begin there. RocketMQ calls this ProcessQueue.
//
// For example, offsets 10 to 14 are pulled, and 11 and 13 are consumed. The queue then holds 10, 12 and 14, and
// removing 10 returns 12 as the offset to save.

import { assert, type Clock, type FailStop } from '../../common/index.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';

export class ProcessQueue {
  readonly queue: MessageQueue;
  /** The next offset to pull. */
  nextOffset: number;
  /** True once the queue is given away. Its pull loop ends, and the results of its listeners are ignored. */
  dropped = false;
  /** The time of the last pull, on the monotonic clock. */
  lastPullAt: number;
  /** The time of the last consumption, on the wall clock. */
  lastConsumeAt: number;
  /**
   * For ordered consumers, these say whether the broker holds a lock for us, and the monotonic time at which it last
   * said so.
   */
  locked = false;
  lastLockAt = 0;
  /** Counts how often the lock could not be given up because the listener was running. */
  tryUnlockTimes = 0;
  /** For ordered consumers, this is true while the queue is waiting for its turn or taking it. */
  scheduled = false;
  /** The listener calls whose results are not committed yet. */
  readonly calls: Set<{ abort(reason: string): unknown }> = new Set();
  /** For ordered consumers, this is called when `busy` ends. */
  whenIdle: (() => void) | undefined;
  // Messages are put in the order of their offsets, so the first key is the lowest offset.
  readonly #held = new Map<number, ReceivedMessage>();
  #bytes = 0;
  #lastOffset = -1;
  /** All messages below this offset have left the queue. It only grows. */
  #doneBelow = 0;
  readonly #failStop: FailStop;

  constructor(queue: MessageQueue, nextOffset: number, { clock, failStop }: { clock: Clock; failStop: FailStop }) {
    this.#failStop = failStop;
    this.queue = queue;
    this.nextOffset = nextOffset;
    this.lastPullAt = clock.monotonic();
    this.lastConsumeAt = clock.now();
  }

  get busy(): boolean {
    return this.calls.size > 0;
  }

  /** The number of messages. */
  get count(): number {
    return this.#held.size;
  }

  /** The total size of their bodies, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The lowest offset, or -1 if there is no message. */
  get firstOffset(): number {
    for (const offset of this.#held.keys()) return offset;
    return -1;
  }

  /** The highest offset that was ever put, or -1 if none was. */
  get lastOffset(): number {
    return this.#lastOffset;
  }

  /** The difference between the highest and the lowest offset. */
  get span(): number {
    return this.#held.size === 0 ? 0 : this.#lastOffset - this.firstOffset;
  }

  /** Adds messages, and returns those that were new. A message at or below `lastOffset` is skipped. */
  put(messages: readonly ReceivedMessage[]): ReceivedMessage[] {
    const fresh: ReceivedMessage[] = [];
    for (const message of messages) {
      const offset = message.queueOffset;
      if (offset <= this.#lastOffset) continue;
      this.#held.set(offset, message);
      this.#bytes += message.storedBody.length;
      this.#lastOffset = offset;
      fresh.push(message);
    }
    this.#checkOrder();
    return fresh;
  }

  /** Returns at most `limit` messages, the lowest offsets first, without removing them. */
  first(limit: number): ReceivedMessage[] {
    const messages: ReceivedMessage[] = [];
    for (const held of this.#held.values()) {
      if (messages.length >= limit) break;
      messages.push(held);
    }
    return messages;
  }

  has(message: ReceivedMessage): boolean {
    return this.#held.get(message.queueOffset) === message;
  }

  /** Aborts the signals of the running calls, whose results no longer count. */
  abortCalls(reason: string): void {
    for (const call of this.calls) call.abort(reason);
  }

  /** Removes messages. Returns the offset to save, or -1 if the queue was already empty. */
  remove(messages: readonly ReceivedMessage[]): number {
    if (this.#held.size === 0) return -1;
    for (const message of messages) {
      if (!this.#held.delete(message.queueOffset)) continue;
      this.#bytes -= message.storedBody.length;
    }
    this.#checkOrder();
    // Messages after the last one may have been pulled and filtered out. They are done too.
    return this.#held.size === 0 ? Math.max(this.#lastOffset + 1, this.nextOffset) : this.firstOffset;
  }

  /**
   * Asserts that the lowest offset never steps back, and never passes a message that has not been pulled. The order of
   * delivery and the saved offset rest on this. A broker cannot trip this assertion, because `put` drops repeated
   * offsets.
   */
  #checkOrder(): void {
    const lowest = this.#held.size === 0 ? this.#lastOffset + 1 : this.firstOffset;
    const isInOrder = this.#doneBelow <= lowest && lowest <= this.#lastOffset + 1;
    assert(isInOrder, 'the offsets that a consumer holds are out of order', this.#failStop);
    this.#doneBelow = lowest;
  }

  clear(): void {
    this.#held.clear();
    this.#bytes = 0;
  }
}

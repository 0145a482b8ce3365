// Holds the offsets in memory. RocketMQ calls this ControllableOffset.

import { type MessageQueue, queueKey } from '../message/queues.ts';

interface Entry {
  queue: MessageQueue;
  offset: number;
  frozen: boolean;
}

export class OffsetTable {
  readonly #entries = new Map<string, Entry>();

  /** With `increaseOnly` a lower value is ignored. Returns whether the offset has changed. */
  update(queue: MessageQueue, offset: number, increaseOnly: boolean): boolean {
    const key = queueKey(queue);
    const entry = this.#entries.get(key);
    if (entry === undefined) {
      this.#entries.set(key, { queue, offset, frozen: false });
      return true;
    }
    if (entry.frozen || entry.offset === offset || (increaseOnly && offset < entry.offset)) return false;
    entry.offset = offset;
    return true;
  }

  /** Sets an offset that `update` can't change until the queue is removed. A late listener must not undo a reset. */
  updateAndFreeze(queue: MessageQueue, offset: number): void {
    this.#entries.set(queueKey(queue), { queue, offset, frozen: true });
  }

  peek(queue: MessageQueue): number | undefined {
    return this.#entries.get(queueKey(queue))?.offset;
  }

  remove(queue: MessageQueue): void {
    this.#entries.delete(queueKey(queue));
  }

  /** Returns the offsets of one topic, or of all. */
  entries(topic?: string): Array<[MessageQueue, number]> {
    const chosen = [...this.#entries.values()].filter(({ queue }) => topic === undefined || queue.topic === topic);
    return chosen.map(({ queue, offset }) => [queue, offset]);
  }
}

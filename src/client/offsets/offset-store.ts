// Keeps a group's offsets. The newest are in memory. They are saved every 5 s, when a queue is given up, and when the
// consumer closes. Offsets that a broker keeps are also sent 200 ms after each change. RocketMQ calls this OffsetStore.

import type { MessageQueue } from '../message/queues.ts';

/** An offset is that of the next message to consume. */
export interface OffsetStore {
  /** Sets the offset in memory. With `increaseOnly` a lower value is ignored. */
  update(queue: MessageQueue, offset: number, increaseOnly: boolean): void;
  /** Works like `update`, but ignores later updates until `remove`. A listener that ends late must not undo a reset. */
  updateAndFreeze(queue: MessageQueue, offset: number): void;
  /** Returns the offset in memory. */
  peek(queue: MessageQueue): number | undefined;
  /** Returns the saved offset, or undefined if there is none. Rejects when it cannot be read. */
  fetch(queue: MessageQueue): Promise<number | undefined>;
  /** Saves the offsets of these queues. With `confirm` it waits for the answers of the brokers. Failures are logged. */
  persist(queues: Iterable<MessageQueue>, confirm: boolean): Promise<void>;
  /** Removes a queue from memory. */
  remove(queue: MessageQueue): void;
  /** Returns the offsets in memory, of one topic or of all. */
  entries(topic?: string): Array<[MessageQueue, number]>;
}

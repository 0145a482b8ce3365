// Keeps a group's offsets. The newest are in memory. They are saved every 5 s, when a queue is given up, and when the
// consumer closes. Offsets that a broker keeps are also sent 200 ms after each change. RocketMQ calls this OffsetStore.

import type { MessageQueue } from '../message/queues.ts';
import { OffsetTable } from './offset-table.ts';

/** An offset is that of the next message to consume. */
export abstract class OffsetStore extends OffsetTable {
  /**
   * Returns the saved offset, or undefined if there is none. Rejects when it cannot be read, or when the member is
   * `taking` over a queue that a closing member still holds. With `wantsNewOnly`, a Gantry broker answers with the
   * first message since the group began if it has no offset. With `beginsByTime`, a broker does not answer 0 merely
   * because the queue is young.
   */
  abstract fetch(
    queue: MessageQueue,
    taking?: { wantsNewOnly: boolean; beginsByTime?: boolean },
  ): Promise<number | undefined>;
  /** Saves the offsets of these queues. With `confirm` it waits for the answers of the brokers. Failures are logged. */
  abstract persist(queues: Iterable<MessageQueue>, confirm: boolean): Promise<void>;
}

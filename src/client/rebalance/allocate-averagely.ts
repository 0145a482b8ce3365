// Shares the queues of a topic among the members of a group. Each member computes this by itself, so all must get the
// same result, Java clients too. RocketMQ calls this AllocateMessageQueueAveragely.

import { averagely } from '../../protocol/index.ts';
import { compareQueues, compareText, type MessageQueue } from '../message/queues.ts';

/**
 * Returns the queues of one member. If they can't be shared evenly, the first members get one more. The inputs need not
 * be sorted.
 */
export function allocateAveragely(
  clientId: string,
  queues: readonly MessageQueue[],
  clientIds: readonly string[],
): MessageQueue[] {
  return averagely(clientId, queues.toSorted(compareQueues), clientIds.toSorted(compareText));
}

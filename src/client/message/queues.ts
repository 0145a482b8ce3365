// Keys, JSON and text for a queue.

import type { MessageQueue } from '../../protocol/index.ts';

export { compareQueues, compareText, type MessageQueue } from '../../protocol/index.ts';

/** Unique, since neither topics nor queue ids contain `@`. */
export function queueKey(queue: MessageQueue): string {
  return `${queue.topic}@${queue.queueId}@${queue.brokerName}`;
}

/** Only the fields that belong into JSON. */
export function plainQueue(queue: MessageQueue): MessageQueue {
  return { brokerName: queue.brokerName, queueId: queue.queueId, topic: queue.topic };
}

export function queueText(queue: MessageQueue): string {
  return `${queue.topic} queue ${queue.queueId} on ${queue.brokerName}`;
}

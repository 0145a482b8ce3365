// Turns a queue into a key, into JSON or into text.

import type { MessageQueue } from '../../protocol/index.ts';

export { compareQueues, compareText, type MessageQueue } from '../../protocol/index.ts';

/** Returns a key that is unique, since neither topics nor queue ids contain `@`. */
export function queueKey(queue: MessageQueue): string {
  return `${queue.topic}@${queue.queueId}@${queue.brokerName}`;
}

/** Copies only the fields that belong in JSON. */
export function plainQueue(queue: MessageQueue): MessageQueue {
  return { brokerName: queue.brokerName, queueId: queue.queueId, topic: queue.topic };
}

export function queueText(queue: MessageQueue): string {
  return `${queue.topic} queue ${queue.queueId} on ${queue.brokerName}`;
}

// Queues and their order. The order decides which member of a group gets which queue, so it must be that of Java's MessageQueue.

export interface MessageQueue {
  readonly topic: string;
  readonly brokerName: string;
  readonly queueId: number;
}

/** Unique, since neither topics nor queue ids contain `@`. */
export function queueKey(queue: MessageQueue): string {
  return `${queue.topic}@${queue.queueId}@${queue.brokerName}`;
}

/** Java's order of strings is by UTF-16 units, like `<`. Never use localeCompare here. */
export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** RocketMQ: MessageQueue#compareTo. */
export function compareQueues(a: MessageQueue, b: MessageQueue): number {
  return compareText(a.topic, b.topic) || compareText(a.brokerName, b.brokerName) || a.queueId - b.queueId;
}

/** Only the fields that belong into JSON. */
export function plainQueue(queue: MessageQueue): MessageQueue {
  return { brokerName: queue.brokerName, queueId: queue.queueId, topic: queue.topic };
}

export function queueText(queue: MessageQueue): string {
  return `${queue.topic} queue ${queue.queueId} on ${queue.brokerName}`;
}

/** A retry topic does not exist before the first heartbeat of its group. */
export function isRetryTopic(topic: string): boolean {
  return topic.startsWith('%RETRY%');
}

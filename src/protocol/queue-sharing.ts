// How the members of a consumer group share the queues of a topic. Each client works out its own share, or asks a
// broker to. All must come to the same result, Java clients too, so the order of queues and clients is part of the
// rule. RocketMQ has these rules in AllocateMessageQueueAveragely, its ByCircle variant, and QueryAssignmentProcessor.

export interface MessageQueue {
  /** The topic that the queue belongs to. */
  readonly topic: string;
  /** The broker that has the queue. */
  readonly brokerName: string;
  /** Its number among the queues of the topic on that broker, counted from 0. */
  readonly queueId: number;
}

/** Orders strings by UTF-16 units, as Java does. localeCompare would give another order. */
export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function compareQueues(a: MessageQueue, b: MessageQueue): number {
  return compareText(a.topic, b.topic) || compareText(a.brokerName, b.brokerName) || a.queueId - b.queueId;
}

/** Returns the queues of `clientId`, or none if it is not among `clientIds`. Both lists must be sorted. */
export type AllocateStrategy = (
  clientId: string,
  queues: readonly MessageQueue[],
  clientIds: readonly string[],
) => MessageQueue[];

/** Each client gets neighbouring queues. The first clients get one more if the queues don't divide evenly. */
export const averagely: AllocateStrategy = (clientId, queues, clientIds) => {
  const index = clientIds.indexOf(clientId);
  if (index < 0) return [];
  const share = Math.floor(queues.length / clientIds.length);
  const rest = queues.length % clientIds.length;
  const from = index * share + Math.min(index, rest);
  return queues.slice(from, from + share + (index < rest ? 1 : 0));
};

/** Queues are dealt out one by one. */
export const averagelyByCircle: AllocateStrategy = (clientId, queues, clientIds) => {
  const index = clientIds.indexOf(clientId);
  return index < 0 ? [] : queues.filter((_, i) => i % clientIds.length === index);
};

/** Requests name a strategy by these keys. */
export const STRATEGIES: ReadonlyMap<string, AllocateStrategy> = new Map([
  ['AVG', averagely],
  ['AVG_BY_CIRCLE', averagelyByCircle],
]);

/** This queue id stands for any queue of the broker. */
export const ANY_QUEUE = -1;

/**
 * For pop consumers, several clients may share a queue. A client gets its own queues and those of the next
 * `shareQueueNum` clients. If that number is 0 or less, or covers all other clients, all clients share all queues; the
 * result then has one entry for each broker. With more clients than queues, each client gets one queue.
 */
export function allocateForPop(
  strategy: AllocateStrategy,
  clientId: string,
  queues: readonly MessageQueue[],
  clientIds: readonly string[],
  shareQueueNum: number,
): MessageQueue[] {
  if (shareQueueNum <= 0 || shareQueueNum >= clientIds.length - 1) {
    const brokers = new Map(queues.map((queue) => [queue.brokerName, { ...queue, queueId: ANY_QUEUE }]));
    return [...brokers.values()];
  }
  const index = clientIds.indexOf(clientId);
  if (index < 0) return [];
  if (clientIds.length > queues.length) return [queues[index % queues.length]!];
  const mine = new Set<MessageQueue>();
  for (let i = 0; i <= shareQueueNum; i++) {
    for (const queue of strategy(clientIds[(index + i) % clientIds.length]!, queues, clientIds)) mine.add(queue);
  }
  return [...mine];
}

const MULTIPLIER = 2862933555777941757n;
const TWO_31 = 2 ** 31;

/** This is Guava's jump hash, as in Java. So a message group or a lite topic gets the same queue with either system. */
export function consistentHash(key: number | bigint, buckets: number): number {
  let state = BigInt.asIntN(64, BigInt(key));
  for (let candidate = 0; ;) {
    state = BigInt.asIntN(64, MULTIPLIER * state + 1n);
    const fraction = (Number(BigInt.asUintN(64, state) >> 33n) + 1) / TWO_31;
    const next = Math.trunc((candidate + 1) / fraction);
    if (next < 0 || next >= buckets) return candidate;
    candidate = next;
  }
}

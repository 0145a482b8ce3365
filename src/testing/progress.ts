// Works out a consumer group's progress for a test. It comes from the broker's tables, and includes pending retries.

import { type Broker, messagesOf, selectLater } from '../broker/index.ts';
import { ReceivedMessage } from '../client/index.ts';
import { checkArgument, is, nextTurn, pause, sumBy, systemClock, type Warn } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { PropertyName, popRetryTopics } from '../message/index.ts';
import { isRetryTopic, retryTopic, SCHEDULE_TOPIC, TIMER_TOPIC } from '../protocol/index.ts';

/** Dispatch is awaited for at most this many loop turns, so that a stuck store doesn't hang the test. */
const MAX_TURNS = 10_000;
const MAX_COUNTING_MS = 30_000;
const MESSAGES = 256;
const BYTES = 64 * 1024 * 1024;

/** A group's remaining work in one topic on one broker. */
export interface Rest {
  readonly broker: Broker;
  readonly topic: string;
  readonly queues: ReadonlyArray<{ readonly queueId: number; readonly consumed: number; readonly end: number }>;
  /** The unfinished messages that the group's offset has passed, and those of them that wait for a retry. */
  readonly outstanding: number;
  readonly retrying: number;
  readonly lag: number;
}

/** Resolves when all messages stored so far are dispatched to their queues. */
export async function dispatched(broker: Broker): Promise<void> {
  const { store } = broker.internals;
  const { wrote } = store.watermarks;
  await new Promise<void>((resolve) => store.whenDurable(wrote, false, () => resolve()));
  while (awaitsSync(broker, wrote)) await pause(systemClock, 1);
  for (let turn = 0; turn < MAX_TURNS && store.watermarks.dispatched < wrote; turn++) {
    await nextTurn(systemClock);
  }
}

/** Tells whether records below `offset` wait for a real disk's sync, which takes any number of turns. */
export function awaitsSync({ internals: { fs, store } }: Broker, offset: number): boolean {
  const isSyncing = fs === nodeFileSystem && store.config.flushDiskType === 'SYNC_FLUSH' && store.failure === undefined;
  const { committed, flushed } = store.watermarks;
  return isSyncing && flushed < Math.min(offset, committed);
}

/** Returns the messages of a queue from an offset on. */
async function read(broker: Broker, topic: string, queueId: number, from: number): Promise<ReceivedMessage[]> {
  const { config, store } = broker.internals;
  const queue = { topic, brokerName: config.brokerName, queueId };
  const messages: ReceivedMessage[] = [];
  for (let offset = from; offset < store.maxOffsetInQueue(topic, queueId);) {
    const result = await selectLater(store, topic, queueId, offset, MESSAGES, BYTES);
    for (const stored of await messagesOf(store, result)) messages.push(new ReceivedMessage(stored, { queue }));
    if (result.nextBeginOffset <= offset) break;
    offset = result.nextBeginOffset;
  }
  return messages;
}

/** Returns all messages of a topic, in the order in which they were stored. */
export async function messagesOfTopic(broker: Broker, topic: string): Promise<ReceivedMessage[]> {
  const { store } = broker.internals;
  const queues: ReceivedMessage[][] = [];
  for (const queueId of queuesOf(broker, topic)) {
    queues.push(await read(broker, topic, queueId, store.minOffsetInQueue(topic, queueId)));
  }
  return queues.flat().sort((a, b) => a.physicalOffset - b.physicalOffset);
}

function queuesOf(broker: Broker, topic: string): number[] {
  const queues = [...broker.internals.store.queues()].filter((queue) => queue.topic === topic);
  return queues.map(({ queueId }) => queueId).sort((a, b) => a - b);
}

/** Returns the offset that a group has committed in a queue, or -1. @throws GantryError for a wrong argument */
export function committedOffset(
  { internals: context }: Broker,
  { group, topic, queueId }: { group: string; topic: string; queueId: number },
  warn: Warn,
): number {
  checkArgument('group', group, is.text);
  checkArgument('topic', topic, is.text);
  return context.offsets.query(group, topic, checkArgument('queueId', queueId, is.whole(0), warn));
}

/**
 * Returns a group's remaining work in a topic, or else in all its topics. This includes brokers that the group has
 * never contacted.
 */
export function restsOf(brokers: readonly Broker[], group: string, topic?: string): Rest[] {
  const topics = new Set(brokers.flatMap((broker) => topicsOf(broker, group, topic)));
  return brokers.flatMap((broker) => Array.from(topics, (name) => restOf(broker, group, name)));
}

/** If the group has never read a queue, all messages in that queue are remaining work. */
function restOf(broker: Broker, group: string, topic: string): Rest {
  const { pop, store, topics } = broker.internals;
  // A delayed retry can wait for a queue that has no message yet.
  const queueIds = new Set([...queuesOf(broker, topic), ...Array(topics.select(topic)?.readQueueNums ?? 0).keys()]);
  let outstanding = 0;
  let retrying = 0;
  let lag = 0;
  const queues = Array.from(queueIds, (queueId) => {
    const end = store.maxOffsetInQueue(topic, queueId);
    const consumed = Math.max(pop.nextOffset(topic, group, queueId), store.minOffsetInQueue(topic, queueId));
    const passed = pop.pending.queries.outstanding({ topic, group, queueId }, consumed);
    outstanding += passed.count;
    retrying += passed.retrying;
    lag += Math.max(0, end - consumed);
    return { queueId, consumed, end };
  });
  return { broker, topic, queues, outstanding, retrying, lag: lag + outstanding };
}

/**
 * Counts as `gantry lag` does, except that a group which has never come to the broker has every message left to
 * consume.
 */
export function unconsumedOf({ broker, lag, outstanding, queues, topic }: Rest, group: string): number {
  const { unconsumed, pop, subscriptions } = broker.internals;
  if (!subscriptions.isSubscribed(group, topic)) return lag;
  const count = sumBy(queues, ({ consumed, end, queueId }) => {
    const queue = { group, topic, queueId };
    const { order, readTo = 0, unfinished = [] } = pop.pending.queries.of(queue) ?? {};
    // The messages of an ordered pop may be acknowledged in any order.
    if (order === 'queue') return unfinished.length + unconsumed.between(queue, Math.max(consumed, readTo), end).count;
    return unconsumed.between(queue, consumed, end).count;
  });
  return count + outstanding;
}

/**
 * Returns the given topic, or else the group's topics, together with their retry topics. The list is empty if no topic
 * is given or known.
 */
function topicsOf(broker: Broker, group: string, topic?: string): string[] {
  const { consumers, offsets, topics } = broker.internals;
  const known = [...(consumers.find(group)?.subscriptions.keys() ?? []), ...offsets.topicsOf(group)];
  const wanted = topic === undefined ? known.filter((name) => !isRetryTopic(name)) : [topic];
  if (wanted.length === 0) return [];
  const retries = wanted.flatMap((name) => popRetryTopics(name, group));
  return [...new Set([...wanted, ...[retryTopic(group), ...retries].filter((name) => topics.has(name))])];
}

/** Counts the pulled messages of a group that wait for their next try. */
export async function waitingRetries(brokers: readonly Broker[], group: string): Promise<number> {
  const counts = await Promise.all(brokers.map((broker) => retriesOn(broker, group)));
  return counts.reduce((sum, count) => sum + count, 0);
}

async function retriesOn(broker: Broker, group: string): Promise<number> {
  const { schedule, timer } = broker.internals;
  const topic = retryTopic(group);
  // The timer counts a message only once it has read it from its topic.
  const lists = timer.position === undefined ? [] : [read(broker, TIMER_TOPIC, 0, timer.position.queueOffset)];
  const timed = timer.metrics.count(topic);
  for (const queueId of queuesOf(broker, SCHEDULE_TOPIC)) {
    lists.push(read(broker, SCHEDULE_TOPIC, queueId, schedule.offsets.of(queueId + 1)));
  }
  const waiting = (await Promise.all(lists)).flat();
  return timed + waiting.filter(({ properties }) => properties.get(PropertyName.REAL_TOPIC) === topic).length;
}

/** Resolves when a broker that has begun to lead knows its unfinished jobs, so that a test may ask for the lag at once. */
export function jobsCounted({ internals }: Broker): Promise<void> {
  return internals.pop.pending.queries.rebuilt(systemClock, MAX_COUNTING_MS);
}

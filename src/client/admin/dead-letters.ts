// Sends dead letters again, with their ids, keys, tags and properties. They are read by the consumer group
// `gantry-replay-GROUP`, so the next call continues at that group's offsets.

import { GantryError, is, type Rules } from '../../common/index.ts';
import { REPLAY_GROUP_PREFIX, retryTopic } from '../../protocol/index.ts';
import { CLIENT_RULES, type ClientOptions, clientOptionsIn } from '../connection/client-options.ts';
import { checkOptions } from '../connection/closable.ts';
import { PullConsumer } from '../consumer/pull-consumer.ts';
import { deadLetterTopic } from '../consumer/send-back.ts';
import type { ReceivedMessage, SendResult } from '../message/message-types.ts';
import { type MessageQueue, queueKey } from '../message/queues.ts';
import { checkGroup, checkTopic } from '../message/validators.ts';
import { ReplaySender } from './replay-sender.ts';

/** The settings of `replayDeadLetters`. */
export interface ReplayOptions extends ClientOptions {
  /** The consumer group that gave up on the messages. */
  group: string;
  /**
   * The messages are sent to this topic, where all its groups get them. By default only the group gets them:
   * through its retry topic, or through their own topic if no other group reads that. A group that reads no retry
   * topic, such as one that pulls in order, needs this option if it shares its topic.
   */
  topic?: string;
  /** At most this many are sent. By default, all that are there at the start are sent. */
  count?: number;
  /** Called for each message that is stored again. */
  onSent?: (message: ReceivedMessage, result: SendResult) => void;
}

const RULES: Rules<ReplayOptions> = {
  ...CLIENT_RULES,
  group: is.required(is.text),
  topic: is.text,
  count: is.number(),
  onSent: is.function,
};

const POLL_MS = 3000;

/**
 * Sends the dead letters of a group again, the oldest first, and returns their number.
 * They stay in their topic, but the next call only sends later ones. Those that an operator has replayed or dropped
 * are left out.
 *
 * @example
 * const count = await replayDeadLetters({ namesrvAddr: '127.0.0.1:9876', group: 'GID_orders' });
 * @throws GantryError CONFIG_VALUE, NO_ROUTE, CLIENT_STATE (the group reads no retry topic, so `topic` is needed),
 * RESPONSE (a copy is not stored safely, so the next call sends it again), REMOTING_...; BrokerError
 */
export async function replayDeadLetters(given: ReplayOptions): Promise<number> {
  const options = checkOptions('replayDeadLetters', given, RULES);
  const { group } = options;
  checkGroup(group);
  checkTopic(options.topic ?? retryTopic(group));
  const reader = REPLAY_GROUP_PREFIX + group;
  const consumer = new PullConsumer({
    ...clientOptionsIn(options),
    group: reader,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    autoCommit: false,
  });
  const sender = new ReplaySender(consumer.instance, group);
  await consumer.start();
  try {
    const queues = await consumer.fetchMessageQueues(deadLetterTopic(group));
    const ends = new Map<string, number>();
    const settled = new Map<string, Awaited<ReturnType<ReplaySender['settledIn']>>>();
    // From now on the brokers know of this replay, and let actions on the same letters wait.
    await consumer.instance.heartbeatAll();
    let there = 0;
    for (const queue of queues) {
      const end = await consumer.maxOffset(queue);
      const from = Math.max((await consumer.committed(queue)) ?? 0, await consumer.minOffset(queue));
      ends.set(queueKey(queue), end);
      if (end > from) settled.set(queueKey(queue), await sender.settledIn(queue));
      there += Math.max(0, end - from);
    }
    let wanted = Math.min(options.count ?? there, there);
    let sent = 0;
    if (wanted > 0) await consumer.assign(queues);
    while (sent < wanted) {
      const [message] = await consumer.poll(POLL_MS, 1);
      if (message === undefined) break;
      if (message.queueOffset >= ends.get(queueKey(message.queue))!) {
        // This dead letter arrived after the replay began, and is left for the next call.
        consumer.pause([message.queue]);
        consumer.seek(message.queue, message.queueOffset);
        continue;
      }
      if (settled.get(queueKey(message.queue))?.has(message)) {
        wanted = Math.min(wanted, --there);
        continue;
      }
      let next = message.queueOffset;
      try {
        const result = await sender.send(message, options.topic);
        next++;
        options.onSent?.(message, result);
      } catch (error) {
        // The next call begins with the first message that was not stored, and repeats none of those before it.
        consumer.seek(message.queue, next);
        await consumer.commit();
        throw error;
      }
      sent++;
      if (sent % 100 === 0) await consumer.commit();
    }
    await consumer.commit();
    // This makes a broker forget the ranges that the offset has passed, so that a reset replays them again.
    for (const queue of queues) if (settled.get(queueKey(queue))?.isEmpty === false) await sender.settledIn(queue);
    if (sent < wanted && (await hasUnread(consumer, queues, ends))) {
      throw new GantryError(
        'REMOTING_TIMEOUT',
        `${wanted - sent} dead letters of ${group} could not be read within ${POLL_MS / 1000} s; try again`,
      );
    }
    if (sender.hasUsedRetryTopic) await checkNoneCameBack(consumer, queues, ends, sent);
    return sent;
  } finally {
    await consumer.close();
  }
}

/**
 * Returns whether any queue still has dead letters below its entry in `ends`. Getting fewer messages than expected is
 * not a failure in itself, because retention may have removed some meanwhile.
 */
async function hasUnread(
  consumer: PullConsumer,
  queues: readonly MessageQueue[],
  ends: ReadonlyMap<string, number>,
): Promise<boolean> {
  for (const queue of queues) {
    const from = Math.max((await consumer.committed(queue)) ?? 0, await consumer.minOffset(queue));
    if (from < ends.get(queueKey(queue))!) return true;
  }
  return false;
}

/**
 * Throws if the messages have all become dead letters again. The broker does that with every message that is sent to
 * the retry topic of a group that consumes in order.
 */
async function checkNoneCameBack(
  consumer: PullConsumer,
  queues: readonly MessageQueue[],
  ends: ReadonlyMap<string, number>,
  sent: number,
): Promise<void> {
  let more = 0;
  for (const queue of queues) {
    more += (await consumer.maxOffset(queue)) - ends.get(queueKey(queue))!;
  }
  if (more < sent) return;
  throw new GantryError(
    'CLIENT_STATE',
    `${more} dead letters came since ${sent} were sent to the retry topic: a group that consumes in order gets none by way of it; send them to their topic`,
  );
}

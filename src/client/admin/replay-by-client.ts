// Replays the dead letters of one broker that cannot do so itself: it runs RocketMQ, or lacks the topic that is to get
// them. The offsets of the group `gantry-replay-GROUP` say where the next replay begins.

import { GantryError, shellWord } from '../../common/index.ts';
import {
  decodeMessages,
  decodeOffsetMessageId,
  normalTopicOf,
  PropertyName,
  SettledLetters,
} from '../../message/index.ts';
import {
  dlqTopic,
  INNER_PRODUCER_GROUP,
  REPLAY_GROUP_PREFIX,
  type ReplayTarget,
  retryTopic,
} from '../../protocol/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { PullConsumer } from '../consumer/pull-consumer.ts';
import { expectDurable } from '../consumer/send-back.ts';
import type { ReceivedMessage, SendResult } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { AdminRequests } from '../operations/admin-requests.ts';
import { applyReplay } from '../operations/replay.ts';
import { SendProtocol } from '../producer/send-protocol.ts';

const POLL_MS = 3000;
const COMMIT_EVERY = 100;

export interface ClientReplay {
  readonly instance: ClientInstance;
  readonly requests: AdminRequests;
  readonly group: string;
  readonly topic: string | undefined;
  readonly wantsMore: () => boolean;
  readonly onSent: (letter: ReceivedMessage, result: SendResult) => unknown;
}

export async function replayByClient(replay: ClientReplay, address: string, brokerName: string): Promise<void> {
  const { group, instance } = replay;
  const consumer = new PullConsumer({
    client: instance,
    group: REPLAY_GROUP_PREFIX + group,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    autoCommit: false,
  });
  await consumer.start();
  try {
    for (const queue of await consumer.fetchMessageQueues(dlqTopic(group))) {
      if (queue.brokerName === brokerName)
        await replayQueue(replay, consumer, queue, await settledIn(replay, address, queue));
    }
  } finally {
    await consumer.close();
  }
}

async function replayQueue(
  replay: ClientReplay,
  consumer: PullConsumer,
  queue: MessageQueue,
  settled: SettledLetters,
): Promise<void> {
  const protocol = new SendProtocol(replay.instance, { group: INNER_PRODUCER_GROUP });
  const end = await consumer.maxOffset(queue);
  const first = Math.max((await consumer.committed(queue)) ?? 0, await consumer.minOffset(queue));
  let next = first;
  await consumer.assign([queue]);
  try {
    while (next < end && replay.wantsMore()) {
      const [letter] = await consumer.poll(POLL_MS, 1);
      if (letter === undefined) {
        throw new GantryError(
          'REMOTING_TIMEOUT',
          `${end - next} dead letters of ${replay.group} could not be read; try again`,
        );
      }
      if (letter.queueOffset >= end) break;
      const result = settled.has(letter) ? undefined : await send(replay, protocol, letter, next === first);
      next = letter.queueOffset + 1;
      if (result !== undefined) await replay.onSent(letter, result);
      if (next % COMMIT_EVERY === 0) await consumer.commit();
    }
  } finally {
    // The next replay begins with the first letter that was not stored.
    consumer.seek(queue, next);
    await consumer.commit();
  }
}

/** Returns the letters beyond the offset that an operator has replayed or dropped. */
async function settledIn(
  { group, requests }: ClientReplay,
  address: string,
  queue: MessageQueue,
): Promise<SettledLetters> {
  const fields = { group, origin: queue.topic, queueId: queue.queueId };
  const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
  const { body, code } = await requests.ask(address, 'GANTRY_GET_REPLAY_TARGET', fields, { allowed });
  const { settled = [] }: ReplayTarget = code === ResponseCode.SUCCESS ? JSON.parse(Buffer.from(body).toString()) : {};
  return new SettledLetters(settled);
}

async function send(
  { group, requests, topic: named }: ClientReplay,
  protocol: SendProtocol,
  letter: ReceivedMessage,
  isFirst: boolean,
): Promise<SendResult> {
  // The letter of a group that pops names the retry topic that it came from.
  const last = letter.properties.get(PropertyName.RETRY_TOPIC) ?? '';
  const origin = normalTopicOf(last, group);
  const topic = named ?? (origin === last ? retryTopic(group) : last);
  const result = await applyReplay(letter, topic, (copy, selector) => protocol.send(copy, selector));
  expectDurable(result);
  if (!isFirst || topic !== retryTopic(group)) return result;
  // RocketMQ turns whatever is sent to the retry topic of an ordered group into a dead letter.
  const { address, offset } = decodeOffsetMessageId(result.offsetMsgId);
  const stored = await requests.find(address, 'VIEW_MESSAGE_BY_ID', { topic, offset }).catch(() => undefined);
  if (stored === undefined || decodeMessages(stored)[0]?.topic !== dlqTopic(group)) return result;
  throw new GantryError(
    'CLIENT_STATE',
    `${group} consumes in order, so it reads no retry topic; run: gantry dead-letters replay ${shellWord(group)} --to ${shellWord(origin)}`,
  );
}

// Sends a dead letter again, so that only its group gets it.
//
//   the group                                           the copy goes to
//   reads its retry topic                               that topic
//   pops without order, or in order on a shared topic   the retry topic of its pops, where the broker stores it
//   reads no retry topic, and alone reads the topic     that topic
//   reads no retry topic, and shares the topic          nowhere, unless the caller names a topic

import { types } from 'node:util';
import { checkArgument, GantryError, is, isRecord, type Rule, shellWord } from '../../common/index.ts';
import { DELIVERY_PROPERTIES, decodeOffsetMessageId, normalTopicOf, PropertyName } from '../../message/index.ts';
import { isRetryTopic, type ReplayTarget, retryTopic } from '../../protocol/index.ts';
import { copyOf, deadLetterTopic } from '../consumer/send-back.ts';
import type { EncodedMessage } from '../message/message-encoder.ts';
import { RECEIVED, type ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import { QUEUE } from '../message/validators.ts';
import { selectByShardingKey } from '../producer/producer.ts';

const DEAD = deadLetterTopic('');

/** A copy made with spread syntax passes, and the JSON of a message does not. */
const WITH_CONTENT: Rule = {
  ...RECEIVED,
  passes: (value) =>
    isRecord(value) &&
    is.bytes.passes(value['storedBody']) &&
    types.isMap(value['properties']) &&
    QUEUE.passes(value['queue']),
};

export type ReplayWay = { topic: string } | { isPopped: true } | { refusal: string };

/** Both functions get the topic to which the dead letter was sent at first. */
export interface ReplayFacts {
  targetOf(origin: string): ReplayTarget | Promise<ReplayTarget>;
  isOnlyReader(origin: string): boolean | Promise<boolean>;
}

export async function planReplay(
  group: string,
  properties: ReadonlyMap<string, string>,
  facts: ReplayFacts,
): Promise<ReplayWay> {
  const last = properties.get(PropertyName.RETRY_TOPIC) ?? '';
  const origin = normalTopicOf(last, group);
  const { isPopped, refusal, topic } = await facts.targetOf(origin);
  if (isPopped) return { isPopped };
  if (topic !== undefined) return { topic };
  // The dead letter shows whether its group pops: it then names the retry topic that it came from, and the replay goes
  // there.
  if (refusal === undefined) return { topic: origin === last ? retryTopic(group) : last };
  if (await facts.isOnlyReader(origin)) return { topic: origin };
  return {
    refusal: `the group ${group} gets no dead letter by way of a retry topic, because ${refusal}, and other groups may read ${origin} too; to send them there for all groups, run: gantry dead-letters replay ${shellWord(group)} --to ${shellWord(origin)}`,
  };
}

/**
 * Sends a copy to `topic`. In its own topic it returns to its first queue, where the other messages of its key are,
 * whichever hash their producer uses. Otherwise dead letters with the same sharding key go to one queue.
 */
export async function applyReplay<Sent extends { queue: { brokerName: string }; offsetMsgId: string }>(
  dead: ReceivedMessage,
  topic: string,
  send: (copy: EncodedMessage, selector?: (queues: readonly MessageQueue[]) => MessageQueue) => Promise<Sent>,
): Promise<Sent> {
  const copy = deadLetterCopy(dead, topic);
  const key = dead.properties.get(PropertyName.SHARDING_KEY);
  if (isRetryTopic(topic)) return await send(copy);
  const first =
    dead.properties.get(PropertyName.RETRY_TOPIC) === topic && dead.properties.get(PropertyName.FIRST_QUEUE_ID);
  const isFirst = ({ brokerName, queueId }: MessageQueue) =>
    brokerName === dead.queue.brokerName && `${queueId}` === first;
  const select = (queues: readonly MessageQueue[]) =>
    queues.find(isFirst) ?? selectByShardingKey(queues, key ?? dead.msgId);
  const sent = await send(copy, key === undefined && !first ? undefined : select);
  // If the broker's de-duplication mistakes the replay for a repeated send, the answer has the original's position,
  // which is before the dead letter.
  const isThere = sent.queue.brokerName === dead.queue.brokerName;
  if (!isThere || decodeOffsetMessageId(sent.offsetMsgId).offset > dead.physicalOffset) return sent;
  throw new GantryError('RESPONSE', `send de-duplication dropped the replay of message ${dead.msgId}; try again later`);
}

/** Encodes a dead letter so that it can be sent again, to `topic`. */
export function deadLetterCopy(message: ReceivedMessage, topic: string): EncodedMessage {
  checkArgument('message', message, WITH_CONTENT);
  checkArgument('topic', topic, is.text);
  const properties = new Map(message.properties);
  for (const name of DELIVERY_PROPERTIES) properties.delete(name);
  if (!isRetryTopic(topic)) {
    properties.delete(PropertyName.RETRY_TOPIC);
  }
  // Two groups can have pop retry topics of the same name. The broker tells their messages apart by this property.
  else if (message.queue.topic.startsWith(DEAD)) {
    properties.set(PropertyName.ORIGIN_GROUP, message.queue.topic.slice(DEAD.length));
  }
  return copyOf(message, topic, properties);
}

// Sends a dead letter again: to its group alone, through a retry topic, or to its original topic.

import { copyOf, isWriteable, putInternal, topicNames } from '../../broker/index.ts';
import { deadLetterCopy, deadLetterTopic, type EncodedMessage, ReceivedMessage } from '../../client/index.ts';
import {
  createOffsetMessageId,
  decodeOffsetMessageId,
  normalTopicOf,
  PropertyName,
  parseProperties,
  popRetryTopic,
  type StoredMessage,
} from '../../message/index.ts';
import { PutMessageStatus, putStatusName } from '../../store/index.ts';
import type { MessageDetail, Sent } from '../api.ts';
import type { Call } from './call.ts';
import { logChange, sendEncoded } from './changes.ts';
import { missing, Refusal } from './input.ts';
import { requested } from './records.ts';

export function deadLetterOrigin({ topic, properties }: StoredMessage): MessageDetail['deadLetter'] {
  const prefix = deadLetterTopic('');
  if (!topic.startsWith(prefix)) return undefined;
  const group = topic.slice(prefix.length);
  const from = properties.get(PropertyName.RETRY_TOPIC);
  return { group, topic: from && normalTopicOf(from, group) };
}

export async function resend(call: Call): Promise<Sent> {
  const { message } = await requested(call);
  const origin = deadLetterOrigin(message);
  if (origin === undefined) throw new Refusal(400, 'This message is not a dead letter.');
  if (call.input.oneOf('to', ['group', 'topic']) === 'group') return toGroup(call, message, origin.group, origin.topic);
  const topic = origin.topic ?? missing('The property RETRY_TOPIC');
  call.visitor.requireChange('Pub', 'Topic', topic);
  const sent = await sendEncoded(call, copyFor(message, topic));
  if (decodeOffsetMessageId(sent.offsetId).offset > message.physicalOffset) return sent;
  throw new Refusal(409, 'Send de-duplication dropped the copy. Send it to the group, or try again later.');
}

function toGroup(call: Call, message: StoredMessage, group: string, topic = ''): Promise<Sent> {
  const { config, consumers, groups, locks, offsets, topics } = call.context;
  call.visitor.requireChange('Sub', 'Group', group);
  const inOrder = groups.find(group)?.consumeMessageOrderly === true || locks.hasLiveLock(group);
  const reads = (name: string): boolean =>
    !inOrder && topics.has(name) && (offsets.find(group, name) ?? consumers.subscription(group, name)) !== undefined;
  const retry = topicNames.retryTopic(group);
  if (reads(retry)) return sendEncoded(call, copyFor(message, retry));
  const popRetry = popRetryTopic(topic, group, config.enableRetryTopicV2);
  if (reads(popRetry)) return toPopRetry(call, message, group, popRetry);
  throw new Refusal(409, 'This group does not read a retry topic. Send the message to its topic.');
}

/** Stores the message directly, because a send would mistake %RETRY%group_topic for the retry topic of a new group. */
function toPopRetry(call: Call, message: StoredMessage, group: string, topic: string): Promise<Sent> {
  const { config, store, storeHost } = call.context;
  if (!isWriteable(config.brokerPermission)) throw new Refusal(409, 'brokerPermission forbids writing.');
  const { properties, sysFlag } = copyFor(message, topic);
  const copy = {
    ...copyOf(message),
    topic,
    queueId: 0,
    reconsumeTimes: 0,
    sysFlag,
    properties: parseProperties(properties),
  };
  copy.properties.delete(PropertyName.CRC32);
  // Two groups may share a retry topic, and each reads only the records that carry its own name.
  copy.properties.set(PropertyName.ORIGIN_GROUP, group);
  return new Promise((resolve, reject) => {
    putInternal(store, copy, storeHost, (status, { wroteOffset }, reason) => {
      if (status !== PutMessageStatus.PUT_OK) return reject(new Refusal(409, `${putStatusName(status)}: ${reason}`));
      logChange(call.context.logger, call.visitor, `sent a message to ${topic}`);
      resolve({ id: message.messageId, offsetId: createOffsetMessageId(storeHost, wroteOffset), status: 'SUCCESS' });
    });
  });
}

function copyFor(message: StoredMessage, topic: string): EncodedMessage {
  const queue = { topic: message.topic, brokerName: '', queueId: message.queueId };
  return deadLetterCopy(new ReceivedMessage(message, { queue }), topic);
}

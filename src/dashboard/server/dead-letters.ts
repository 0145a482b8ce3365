// Sends a dead letter again: to its group alone, through a retry topic, or to its original topic.

import { replayTarget, replayToPops } from '../../broker/index.ts';
import { deadLetterCopy, deadLetterTopic, type EncodedMessage, ReceivedMessage } from '../../client/index.ts';
import { decodeOffsetMessageId, normalTopicOf, PropertyName, type StoredMessage } from '../../message/index.ts';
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

async function toGroup(call: Call, message: StoredMessage, group: string, origin = ''): Promise<Sent> {
  const { context, visitor } = call;
  visitor.requireChange('Sub', 'Group', group);
  const { isPopped, topic } = replayTarget(context, group, origin);
  if (topic !== undefined) return await sendEncoded(call, copyFor(message, topic));
  if (!isPopped) throw new Refusal(409, 'This group does not read a retry topic. Send the message to its topic.');
  const stored = await replayToPops(context, group, message);
  if (typeof stored === 'string') throw new Refusal(409, stored);
  logChange(context.logger, visitor, `sent a message to ${stored.topic}`);
  return { id: message.messageId, offsetId: stored.offsetMsgId, status: 'SUCCESS' };
}

function copyFor(message: StoredMessage, topic: string): EncodedMessage {
  const queue = { topic: message.topic, brokerName: '', queueId: message.queueId };
  return deadLetterCopy(new ReceivedMessage(message, { queue }), topic);
}

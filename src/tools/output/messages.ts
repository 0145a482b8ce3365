// Formats messages for the output of commands.

import type { ReceivedMessage } from '../../client/index.ts';
import { timeText } from '../../common/index.ts';
import { facts } from './table.ts';
import { print, printJson } from './text.ts';

export function messageJson(message: ReceivedMessage): object {
  const text = message.text();
  const exact = Buffer.from(text, 'utf8').equals(message.body);
  return {
    topic: message.topic,
    ...(exact ? { body: text } : { bodyBase64: Buffer.from(message.body).toString('base64') }),
    tags: message.tags,
    keys: message.keys,
    msgId: message.msgId,
    offsetMsgId: message.offsetMsgId,
    brokerName: message.queue.brokerName,
    queueId: message.queue.queueId,
    queueOffset: message.queueOffset,
    reconsumeTimes: message.reconsumeTimes,
    bornTimestamp: message.bornTimestamp,
    storeTimestamp: message.storeTimestamp,
    bornHost: message.bornHost,
    properties: Object.fromEntries(message.properties),
  };
}

export function printMessages(messages: readonly ReceivedMessage[], json: boolean | undefined): void {
  if (json) return printJson(messages.map(messageJson));
  print(messages.length === 0 ? 'No messages.' : messages.map(messageText).join('\n\n'));
}

function messageText(message: ReceivedMessage): string {
  const { brokerName, queueId } = message.queue;
  return facts([
    ['id', message.msgId],
    ['offset id', message.offsetMsgId],
    ['place', `${message.topic} on ${brokerName}, queue ${queueId}, offset ${message.queueOffset}`],
    ['stored', `${timeText(message.storeTimestamp)}, from ${message.bornHost}`],
    ['tag', message.tags],
    ['keys', message.keys.join(' ') || undefined],
    ['retries', message.reconsumeTimes > 0 ? String(message.reconsumeTimes) : undefined],
    ['properties', JSON.stringify(Object.fromEntries(message.properties))],
    ['body', message.text()],
  ]);
}

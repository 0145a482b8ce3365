// Formats messages for the output of commands.

import type { ReceivedMessage } from '../client/index.ts';
import { timeText } from '../common/index.ts';
import { isDeadLetterTopic, type MessageFate } from '../protocol/index.ts';
import { facts, print, printJson, safeText } from '../server/terminal/index.ts';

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
    lastError: message.lastError,
    bornTimestamp: message.bornTimestamp,
    storeTimestamp: message.storeTimestamp,
    bornHost: message.bornHost,
    properties: Object.fromEntries(message.properties),
  };
}

export function printMessages(
  messages: readonly ReceivedMessage[],
  json: boolean | undefined,
  fates: readonly MessageFate[] = [],
): void {
  const fateOf = ({ msgId }: ReceivedMessage) => fates.find((fate) => fate.msgId === msgId);
  if (json) return printJson(messages.map((one) => ({ ...messageJson(one), fate: fateOf(one) })));
  print(messages.length === 0 ? 'No messages.' : messages.map((one) => messageText(one, fateOf(one))).join('\n\n'));
}

/** Prints the same as `printMessages`, but each message as it arrives, so that they need not all fit into memory. */
export async function printEachMessage(
  messages: AsyncIterable<ReceivedMessage>,
  json: boolean | undefined,
): Promise<void> {
  const [start, separator, end] = json ? ['[', ',', ']'] : ['', '\n\n', ''];
  let isFirst = true;
  for await (const message of messages) {
    const text = json ? safeText(JSON.stringify(messageJson(message))) : messageText(message, undefined);
    // The command line reports a failed write, unless the reader has only gone away, as `head` does.
    const error = await new Promise((resolve) =>
      process.stdout.write(`${isFirst ? start : separator}${text}`, resolve),
    );
    if (error) return;
    isFirst = false;
  }
  if (isFirst) printMessages([], json);
  else print(end);
}

/** Returns the state of a message and of each of its groups, for `facts`. */
export function fateFacts({ groups, state, text }: MessageFate): Array<[string, string]> {
  const lines = groups.map((one): [string, string] => {
    // The text of this state gives only the number of messages ahead.
    const prefix = one.state === 'waiting' ? 'waiting for delivery, ' : '';
    return ['group', `${one.group}: ${prefix}${one.text}`];
  });
  return [['state', state === 'visible' && groups.length === 0 ? `${text}; no group reads the topic` : text], ...lines];
}

function messageText(message: ReceivedMessage, fate: MessageFate | undefined): string {
  const { brokerName, queueId } = message.queue;
  return facts([
    ['id', message.msgId],
    ['offset id', message.offsetMsgId],
    ['place', `${message.topic} on ${brokerName}, queue ${queueId}, offset ${message.queueOffset}`],
    ['stored', `${timeText(message.storeTimestamp)}, from ${message.bornHost}`],
    ['tag', message.tags],
    ['keys', message.keys.join(' ') || undefined],
    failuresFact(message),
    ['last error', message.lastError],
    ['properties', JSON.stringify(Object.fromEntries(message.properties))],
    ['body', message.text()],
    ...(fate === undefined ? [] : fateFacts(fate)),
  ]);
}

/**
 * The count of a dead letter includes its first attempt. A count of 1 is left out, because the letter of an ordered job
 * has it however often the job was tried.
 */
function failuresFact({ queue, reconsumeTimes }: ReceivedMessage): [string, string | undefined] {
  if (isDeadLetterTopic(queue.topic)) return ['attempts', reconsumeTimes > 1 ? String(reconsumeTimes) : undefined];
  return ['retries', reconsumeTimes > 0 ? String(reconsumeTimes) : undefined];
}

// Reads the messages of a pop's answer and builds their receipt handles. RocketMQ: MQClientAPIImpl#processPopResponse.

import {
  decodeMessages,
  innerMessages,
  isInnerBatch,
  PropertyName,
  parseNumberInfo,
  parseReceiptHandle,
  type ReceiptHandle,
  retryFlagOf,
  type StoredMessage,
} from '../../message/index.ts';
import type { RemotingResponse } from '../../remoting/index.ts';
import { plainBody } from './bodies.ts';
import { type ProxyHandle, proxyHandle } from './receipt-handles.ts';

export interface PoppedMessage {
  readonly message: StoredMessage;
  readonly handle: ProxyHandle;
}

/** RocketMQ: the delivery counts of an ordered pop, for a queue or for one of its offsets. */
type Counts = ReadonlyMap<string, number>;

/**
 * `brokerName` is the responding broker. Messages missing from the header are skipped, and redelivered after their
 * invisible time.
 */
export function poppedMessages({ body, ext }: RemotingResponse, brokerName: string): PoppedMessage[] {
  const { popTime, invisibleTimeMs, reviveQueueId } = timesOf(ext);
  const starts: Counts = parseNumberInfo(ext['startOffsetInfo']) ?? new Map();
  const counts: Counts = parseNumberInfo(ext['orderCountInfo']) ?? new Map();
  const messages: PoppedMessage[] = [];
  for (const record of decodeMessages(body, { shareBodies: true })) {
    for (const message of isInnerBatch(record) ? innerMessages(record, plainBody(record)) : [record]) {
      const { properties, queueId, queueOffset, topic } = message;
      const retryFlag = retryFlagOf(topic);
      const where = `${retryFlag}@${queueId}`;
      // The broker itself writes the handle of this pop into messages of retry topics and of light queues.
      const ownText = properties.get(PropertyName.POP_CK);
      const own = ownText === undefined ? '' : parseReceiptHandle(ownText);
      const startOffset = starts.get(where);
      const handle =
        typeof own !== 'string' && own.popTime === popTime
          ? own
          : startOffset === undefined
            ? undefined
            : { startOffset, popTime, invisibleTimeMs, reviveQueueId, retryFlag, brokerName, queueId, queueOffset };
      if (handle === undefined) continue;
      const count = counts.size && (counts.get(`${retryFlag}@qo${queueId}%${queueOffset}`) ?? counts.get(where) ?? 0);
      if (count > 0) message.reconsumeTimes = count;
      messages.push(withHandle(message, handle));
    }
  }
  return messages;
}

/** The same for a lite pop. A handle names the message's place in its lite topic, not in the parent's queue. */
export function poppedLiteMessages({ body, ext }: RemotingResponse, brokerName: string): PoppedMessage[] {
  const counts = (ext['orderCountInfo'] ?? '').split(';');
  const common = { ...timesOf(ext), startOffset: 0, brokerName, queueId: 0 };
  const messages = decodeMessages(body);
  return messages.flatMap((message, i) => {
    const queueOffset = Number(message.properties.get(PropertyName.INNER_MULTI_QUEUE_OFFSET));
    if (!Number.isInteger(queueOffset)) return [];
    const handle = { ...common, retryFlag: retryFlagOf(message.topic), queueOffset };
    // An entry is a count, optionally preceded by a key for the message's position.
    const reconsumeTimes = counts.length === messages.length ? Number(counts[i]!.split(' ').at(-1)) || 0 : 0;
    return withHandle({ ...message, queueOffset, reconsumeTimes }, handle);
  });
}

function withHandle(message: StoredMessage, ofBroker: ReceiptHandle): PoppedMessage {
  const handle = proxyHandle(ofBroker, message.physicalOffset);
  message.properties.set(PropertyName.POP_CK, handle.text);
  return { message, handle };
}

function timesOf(ext: RemotingResponse['ext']): { popTime: number; invisibleTimeMs: number; reviveQueueId: number } {
  return {
    popTime: Number(ext['popTime'] ?? 0),
    invisibleTimeMs: Number(ext['invisibleTime'] ?? 0),
    reviveQueueId: Number(ext['reviveQid'] ?? 0),
  };
}

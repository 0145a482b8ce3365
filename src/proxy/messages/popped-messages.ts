// Reads the messages of a pop's answer and builds their receipt handles. RocketMQ: MQClientAPIImpl#processPopResponse.

import {
  decodeMessages,
  innerMessages,
  isInnerBatch,
  PropertyName,
  parseNumberInfo,
  parseReceiptHandle,
  retryFlagOf,
  type StoredMessage,
} from '../../message/index.ts';
import type { RemotingResponse } from '../../remoting/index.ts';
import { plainBody } from './bodies.ts';
import { proxyHandleText } from './receipt-handles.ts';

/** RocketMQ: numbers of a pop in order count the deliveries of a queue or of one offset of it. */
type Counts = ReadonlyMap<string, number>;

/** `brokerName`: who answered. Messages without a place in the header are left out: they come back when their time is over. */
export function poppedMessages({ body, ext }: RemotingResponse, brokerName: string): StoredMessage[] {
  const popTime = Number(ext['popTime'] ?? 0);
  const invisibleTimeMs = Number(ext['invisibleTime'] ?? 0);
  const reviveQueueId = Number(ext['reviveQid'] ?? 0);
  const starts: Counts = parseNumberInfo(ext['startOffsetInfo']) ?? new Map();
  const counts: Counts = parseNumberInfo(ext['orderCountInfo']) ?? new Map();
  const messages: StoredMessage[] = [];
  for (const record of decodeMessages(body)) {
    for (const message of isInnerBatch(record) ? innerMessages(record, plainBody(record)) : [record]) {
      const { properties, queueId, queueOffset, topic } = message;
      const retryFlag = retryFlagOf(topic);
      const where = `${retryFlag}@${queueId}`;
      // The broker itself writes the handle of this pop into messages of retry topics and of light queues.
      const own = parseReceiptHandle(properties.get(PropertyName.POP_CK) ?? '');
      const startOffset = starts.get(where);
      const handle =
        typeof own !== 'string' && own.popTime === popTime
          ? own
          : startOffset === undefined
            ? undefined
            : { startOffset, popTime, invisibleTimeMs, reviveQueueId, retryFlag, brokerName, queueId, queueOffset };
      if (handle === undefined) continue;
      properties.set(PropertyName.POP_CK, proxyHandleText(handle, message.physicalOffset));
      const count = counts.get(`${retryFlag}@qo${queueId}%${queueOffset}`) ?? counts.get(where) ?? 0;
      if (count > 0) message.reconsumeTimes = count;
      messages.push(message);
    }
  }
  return messages;
}

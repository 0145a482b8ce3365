// Finds where a group begins in a queue. RocketMQ calls this RebalancePushImpl#computePullFromWhere.

import { checkArgument, GantryError, is } from '../../common/index.ts';
import { isRetryTopic } from '../../protocol/index.ts';
import { type ExtFields, RequestCode } from '../../remoting/index.ts';
import { expectSuccess } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { ConsumeFromWhere } from '../connection/heartbeat.ts';
import { type MessageQueue, queueText } from '../message/queues.ts';
import { QUEUE } from '../message/validators.ts';
import type { OffsetStore } from './offset-store.ts';

/** Which offset to take if several messages have the same time, or none has it. */
export type Boundary = 'LOWER' | 'UPPER';

const BOUNDARY = {
  ...is.orUnset(is.oneOf('LOWER', 'UPPER')),
  correct: (value: unknown) => (typeof value === 'string' ? value.toUpperCase() : value),
};

async function askOffset(client: ClientInstance, given: MessageQueue, code: number, more: ExtFields): Promise<number> {
  const queue = checkArgument('queue', given, QUEUE, client.warn);
  const address = await client.masterAddress(queue);
  const header = { topic: queue.topic, queueId: queue.queueId, bname: queue.brokerName, ...more };
  const response = await client.invokeBroker(address, code, header);
  expectSuccess(`an offset of ${queueText(queue)}`, address, response);
  const offset = Number(response.ext['offset']);
  if (!Number.isFinite(offset)) throw new GantryError('HEADER', `no offset in the answer of ${address}`);
  return offset;
}

/** Returns the offset of the next message. @throws BrokerError, GantryError NO_ROUTE and REMOTING_... */
export function maxOffset(client: ClientInstance, queue: MessageQueue): Promise<number> {
  return askOffset(client, queue, RequestCode.GET_MAX_OFFSET, {});
}

/** Returns the offset of the first message that is still there. @throws as `maxOffset` */
export async function minOffset(client: ClientInstance, queue: MessageQueue): Promise<number> {
  // A batch queue that has never had a message answers -1, which is not a valid offset to read from.
  return Math.max(0, await askOffset(client, queue, RequestCode.GET_MIN_OFFSET, {}));
}

/** Returns the offset of the first message stored at `timestamp` or later. @throws as `maxOffset` */
export async function offsetByTime(
  client: ClientInstance,
  queue: MessageQueue,
  timestamp: number,
  boundary: Boundary,
): Promise<number> {
  return askOffset(client, queue, RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, {
    timestamp: checkArgument('timestamp', timestamp, is.number(), client.warn),
    boundaryType: checkArgument('boundary', boundary, BOUNDARY, client.warn),
  });
}

/**
 * Returns the saved offset, or else the one that `from` asks for. To start at the first message, it returns 0. If the
 * queue begins later, the first pull corrects the offset.
 * @throws as `maxOffset`
 */
export async function initialOffset(
  client: ClientInstance,
  offsets: OffsetStore,
  queue: MessageQueue,
  from: ConsumeFromWhere,
  timestamp: number,
): Promise<number> {
  const saved = await offsets.fetch(queue, {
    wantsNewOnly: from === 'CONSUME_FROM_LAST_OFFSET',
    beginsByTime: from === 'CONSUME_FROM_TIMESTAMP' && !isRetryTopic(queue.topic),
  });
  if (saved !== undefined) return saved;
  switch (from) {
    case 'CONSUME_FROM_FIRST_OFFSET':
      return 0;
    case 'CONSUME_FROM_LAST_OFFSET':
      return isRetryTopic(queue.topic) ? 0 : maxOffset(client, queue);
    case 'CONSUME_FROM_TIMESTAMP':
      return isRetryTopic(queue.topic) ? maxOffset(client, queue) : offsetByTime(client, queue, timestamp, 'LOWER');
  }
}

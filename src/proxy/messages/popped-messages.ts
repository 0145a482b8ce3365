// Reads the messages of a pop's answer and builds their receipt handles. RocketMQ calls this
// MQClientAPIImpl#processPopResponse.

import { parseNumberInfo, parseReceiptHandle, retryFlagOf } from '../../message/index.ts';
import { isDeadLetterTopic } from '../../protocol/index.ts';
import type { RemotingResponse } from '../../remoting/index.ts';
import type { Inflation } from './inflation.ts';
import { QueueHandles } from './receipt-handles.ts';
import { Slot, type StoredRecord, storedRecords } from './stored-records.ts';

export interface PoppedMessage {
  readonly message: StoredRecord;
  readonly handles: QueueHandles;
  /** The offset that the handle names. For a retried message, that is its place in the retry topic. */
  readonly queueOffset: number;
}

/** Holds numbers from a pop's header, such as the delivery counts of an ordered pop, by queue or by offset. */
type Counts = ReadonlyMap<string, number>;

/**
 * Returns the messages that the broker `brokerName` has answered with. If the header gives no start offset for a
 * message's queue, no handle can be made. That message is skipped, and comes again after its invisible time.
 */
export function poppedMessages(
  { body, ext }: RemotingResponse,
  brokerName: string,
  inflation: Inflation,
): PoppedMessage[] {
  const { popTime, invisibleTimeMs, reviveQueueId } = timesOf(ext);
  const starts: Counts = parseNumberInfo(ext['startOffsetInfo']) ?? new Map();
  const counts: Counts = parseNumberInfo(ext['orderCountInfo']) ?? new Map();
  const messages: PoppedMessage[] = [];
  let last: StoredRecord | undefined;
  let handles: QueueHandles | undefined;
  for (const message of storedRecords(body, true, inflation)) {
    const { queueId, queueOffset, topic } = message;
    if (last?.queueId !== queueId || last.topic !== topic) {
      const retryFlag = retryFlagOf(topic);
      const startOffset = starts.get(`${retryFlag}@${queueId}`);
      handles =
        startOffset === undefined
          ? undefined
          : new QueueHandles({
              startOffset,
              popTime,
              invisibleTimeMs,
              reviveQueueId,
              retryFlag,
              brokerName,
              queueId,
              queueOffset: undefined,
            });
    }
    last = message;
    const popped = withOwnHandle(message, popTime) ?? (handles && { message, handles, queueOffset });
    if (popped === undefined) continue;
    // A dead letter still has the delivery count of the group that gave up on it. For its new reader, the count begins
    // again.
    if (message.reconsumeTimes > 0 && isDeadLetterTopic(topic) && !isRetried(popped)) message.reconsumeTimes = 0;
    if (counts.size > 0) countDeliveries(message, counts);
    messages.push(popped);
  }
  return messages;
}

/** The broker itself writes the handle of this pop into messages of retry topics and of light queues. */
function withOwnHandle(message: StoredRecord, popTime: number): PoppedMessage | undefined {
  const text = message.system[Slot.POP_CK];
  const own = text === undefined ? '' : parseReceiptHandle(text.toString());
  if (typeof own === 'string' || own.popTime !== popTime) return undefined;
  const { queueOffset = message.queueOffset } = own;
  return { message, handles: new QueueHandles(own), queueOffset };
}

function isRetried({ handles, queueOffset }: PoppedMessage): boolean {
  return handles.of(queueOffset, 0).retryFlag !== retryFlagOf('');
}

function countDeliveries(message: StoredRecord, counts: Counts): void {
  const { queueId, queueOffset, topic } = message;
  const retryFlag = retryFlagOf(topic);
  const count = counts.get(`${retryFlag}@qo${queueId}%${queueOffset}`) ?? counts.get(`${retryFlag}@${queueId}`) ?? 0;
  if (count > 0) message.reconsumeTimes = count;
}

/**
 * Works like `poppedMessages`, for a lite pop. A handle names the message's place in its lite topic, not in the
 * parent's queue.
 */
export function poppedLiteMessages(
  { body, ext }: RemotingResponse,
  brokerName: string,
  inflation: Inflation,
): PoppedMessage[] {
  const counts = (ext['orderCountInfo'] ?? '').split(';');
  const common = { ...timesOf(ext), startOffset: 0, brokerName, queueId: 0 };
  const messages = storedRecords(body, false, inflation);
  return messages.flatMap((message, i) => {
    const queueOffset = Number(message.system[Slot.INNER_MULTI_QUEUE_OFFSET]?.toString());
    if (!Number.isInteger(queueOffset)) return [];
    const handle = { ...common, retryFlag: retryFlagOf(message.topic), queueOffset };
    // An entry is a count, optionally preceded by a key for the message's position.
    message.reconsumeTimes = counts.length === messages.length ? Number(counts[i]!.split(' ').at(-1)) || 0 : 0;
    message.queueOffset = queueOffset;
    return { message, handles: new QueueHandles(handle), queueOffset };
  });
}

function timesOf(ext: RemotingResponse['ext']): { popTime: number; invisibleTimeMs: number; reviveQueueId: number } {
  return {
    popTime: Number(ext['popTime'] ?? 0),
    invisibleTimeMs: Number(ext['invisibleTime'] ?? 0),
    reviveQueueId: Number(ext['reviveQid'] ?? 0),
  };
}

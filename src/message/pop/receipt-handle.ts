// A receipt handle is the text with which a consumer acknowledges a popped message. Clients build it, so the broker
// checks every part. RocketMQ: ExtraInfoUtil (property POP_CK, field extraInfo).
//
//   startOffset popTime invisibleTime reviveQueueId retryFlag brokerName queueId [queueOffset]      one space between

import { isJavaInt, isSafeLong, safeLong } from './java-numbers.ts';
import { POP_ORDER_REVIVE_QUEUE } from './pop-names.ts';

export interface ReceiptHandle {
  /** Queue offset at which the pop began to read; names its check point. */
  startOffset: number;
  /** Ms since the epoch. */
  popTime: number;
  invisibleTimeMs: number;
  /** Queue of the revive topic that holds the check point; POP_ORDER_REVIVE_QUEUE if it was popped in order. */
  reviveQueueId: number;
  /** A `RetryFlag`, not validated. */
  retryFlag: string;
  brokerName: string;
  /** -1 if it is missing or no number. */
  queueId: number;
  /** The message's offset. Undefined in the short form, or if it is not a number. */
  queueOffset: number | undefined;
}

/** Number of words that a broker needs, and the number in an ordered pop's handle. */
const WORDS = 6;
const ORDER_WORDS = 4;

/**
 * Parses a handle, or returns RocketMQ's error text. The queue and offset at its end are not checked: brokers use the
 * request's fields. `orderFirst` checks for an ordered pop first, as a change of the invisible time does. RocketMQ:
 * also accepts numbers beyond 2^53.
 */
export function parseReceiptHandle(text: string, orderFirst = false): ReceiptHandle | string {
  const parts = text.split(' ');
  // Like Java's split: drop trailing empty parts, unless the text has no blank at all.
  while (parts.length > 1 && parts.at(-1) === '') parts.pop();
  const { length } = parts;
  if (orderFirst && length < ORDER_WORDS) return `getReviveQid fail, extraInfoStrs length ${length}`;
  if (length < WORDS) return `getBrokerName fail, extraInfoStrs length ${length}`;
  const [start, popTime, invisible, revive, retryFlag, brokerName, queueId, queueOffset] = parts as [
    string,
    string,
    string,
    string,
    string,
    string,
    string | undefined,
    string | undefined,
  ];
  for (const long of [start, popTime, invisible]) if (!isSafeLong(long)) return `For input string: "${long}"`;
  if (!isJavaInt(revive)) return `For input string: "${revive}"`;
  return {
    startOffset: safeLong(start)!,
    popTime: safeLong(popTime)!,
    invisibleTimeMs: safeLong(invisible)!,
    reviveQueueId: Number(revive),
    retryFlag,
    brokerName,
    queueId: queueId !== undefined && isJavaInt(queueId) ? Number(queueId) : -1,
    queueOffset: safeLong(queueOffset ?? ''),
  };
}

export function receiptHandleText(handle: ReceiptHandle): string {
  const { startOffset, popTime, invisibleTimeMs, reviveQueueId, retryFlag, brokerName, queueId, queueOffset } = handle;
  const text = `${startOffset} ${popTime} ${invisibleTimeMs} ${reviveQueueId} ${retryFlag} ${brokerName} ${queueId}`;
  return queueOffset === undefined ? text : `${text} ${queueOffset}`;
}

/** Whether its message was popped in order. */
export function isOrderHandle(handle: ReceiptHandle): boolean {
  return handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE;
}

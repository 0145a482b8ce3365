// A receipt handle is the text with which a consumer acknowledges a popped message. Clients build it, so the broker
// checks every part. RocketMQ builds it in ExtraInfoUtil, for the property POP_CK and the field extraInfo.
//
//   startOffset popTime invisibleTime reviveQueueId retryFlag brokerName queueId [queueOffset]      one space between

import { isJavaInt, isSafeLong, safeLong } from './java-numbers.ts';
import { POP_ORDER_REVIVE_QUEUE } from './pop-names.ts';

export interface ReceiptHandle {
  /** The pop began to read at this queue offset, which identifies its check point. */
  startOffset: number;
  /** The time of the pop, in ms since 1970. */
  popTime: number;
  invisibleTimeMs: number;
  /** The queue of the revive topic that holds the check point; POP_ORDER_REVIVE_QUEUE if it was popped in order. */
  reviveQueueId: number;
  /** This should be a `RetryFlag`, but it is not validated. */
  retryFlag: string;
  brokerName: string;
  /** This is -1 if it is missing or not a number. */
  queueId: number;
  /** The message's offset. Undefined in the short form, or if it is not a number. */
  queueOffset: number | undefined;
}

/**
 * A handle needs at least WORDS parts. With `orderFirst`, one with fewer than ORDER_WORDS gets another error text, as
 * in RocketMQ, which reads the revive queue id first for some requests.
 */
const WORDS = 6;
const ORDER_WORDS = 4;

/**
 * Parses a handle, or returns a text that says what is wrong with it. Unlike RocketMQ, it refuses numbers beyond 2^53.
 */
export function parseReceiptHandle(text: string, orderFirst = false): ReceiptHandle | string {
  const parts = wordsOf(text);
  // As Java's split does, this drops empty parts at the end, unless the text has no blank at all.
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

/** Works like `split`, which calls into V8's runtime and costs several times as much. */
function wordsOf(text: string): string[] {
  const words: string[] = [];
  let start = 0;
  for (let end = text.indexOf(' '); end >= 0; end = text.indexOf(' ', start)) {
    words.push(text.slice(start, end));
    start = end + 1;
  }
  words.push(text.slice(start));
  return words;
}

export function receiptHandleText(handle: ReceiptHandle): string {
  const { startOffset, popTime, invisibleTimeMs, reviveQueueId, retryFlag, brokerName, queueId, queueOffset } = handle;
  const text = `${startOffset} ${popTime} ${invisibleTimeMs} ${reviveQueueId} ${retryFlag} ${brokerName} ${queueId}`;
  return queueOffset === undefined ? text : `${text} ${queueOffset}`;
}

/** Tells whether its message was popped in order. */
export function isOrderHandle(handle: ReceiptHandle): boolean {
  return handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE;
}

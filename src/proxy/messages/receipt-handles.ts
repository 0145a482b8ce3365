// The receipt handle of a gRPC client is the remoting handle plus the message's physical offset. The offset is needed
// to make it a dead letter. Any proxy accepts the handle, Java's too. RocketMQ: ReceiptHandle.
//
//   startOffset popTime invisibleTime reviveQueueId retryFlag brokerName queueId queueOffset [commitLogOffset]

import { parseReceiptHandle, type ReceiptHandle, realTopicOf, receiptHandleText } from '../../message/index.ts';
import { Code } from '../protocol/codes.ts';
import { ProxyError } from '../proxy-error.ts';

const NINTH_WORD = /^(?:[^ ]* ){8}(\d{1,15})(?: |$)/;

export interface ProxyHandle extends ReceiptHandle {
  readonly queueOffset: number;
  /** -1 if the handle does not say. */
  readonly commitLogOffset: number;
  readonly text: string;
}

/**
 * RocketMQ: answers an invalid handle with INTERNAL_SERVER_ERROR, which its Java client retries for ever.
 * @throws ProxyError INVALID_RECEIPT_HANDLE
 */
export function readHandle(text: string): ProxyHandle {
  const handle = parseReceiptHandle(text);
  if (typeof handle === 'string') throw invalid(handle);
  const { queueId, queueOffset, retryFlag } = handle;
  if (queueId < 0 || queueOffset === undefined || realTopicOf('', '', retryFlag) === undefined) {
    throw invalid(`it names no message: ${text.slice(0, 256)}`);
  }
  return proxyHandle(handle, Number(NINTH_WORD.exec(text)?.[1] ?? -1), text);
}

/** `handle` must name a message. The fields are copied one by one, because a spread is slow here. */
export function proxyHandle(
  handle: ReceiptHandle,
  commitLogOffset: number,
  text: string = proxyHandleText(handle, commitLogOffset),
): ProxyHandle {
  return {
    startOffset: handle.startOffset,
    popTime: handle.popTime,
    invisibleTimeMs: handle.invisibleTimeMs,
    reviveQueueId: handle.reviveQueueId,
    retryFlag: handle.retryFlag,
    brokerName: handle.brokerName,
    queueId: handle.queueId,
    queueOffset: handle.queueOffset!,
    commitLogOffset,
    text,
  };
}

function invalid(why: string): ProxyError {
  return new ProxyError(Code.INVALID_RECEIPT_HANDLE, `the receipt handle cannot be read: ${why}`);
}

/** Ms since the epoch at which the message is visible again. */
export function visibleAt({ invisibleTimeMs, popTime }: ReceiptHandle): number {
  return popTime + invisibleTimeMs;
}

/** @throws ProxyError INVALID_RECEIPT_HANDLE if the handle has expired. */
export function checkNotExpired(handle: ReceiptHandle, nowMs: number): void {
  if (visibleAt(handle) <= nowMs) throw new ProxyError(Code.INVALID_RECEIPT_HANDLE, 'receipt handle is expired');
}

export function proxyHandleText(handle: ReceiptHandle, commitLogOffset: number): string {
  return `${receiptHandleText(handle)} ${commitLogOffset}`;
}

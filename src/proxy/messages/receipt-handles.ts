// The receipt handle of a gRPC client is the remoting handle plus the message's physical offset. The offset is needed
// to make the message a dead letter. Any proxy accepts the handle, including RocketMQ's Java proxy. RocketMQ calls this
// ReceiptHandle.
//
//   startOffset popTime invisibleTime reviveQueueId retryFlag brokerName queueId queueOffset [commitLogOffset]

import { parseReceiptHandle, type ReceiptHandle, realTopicOf, receiptHandleText } from '../../message/index.ts';
import { Code } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import { Text } from '../protocol/text.ts';
import type { WireWriter } from '../protocol/wire-writer.ts';

const SPACE = 0x20;
const NINTH_WORD = /^(?:[^ ]* ){8}(\d{1,15})(?: |$)/;

export interface ProxyHandle extends ReceiptHandle {
  readonly queueOffset: number;
  /** This is -1 if the handle's text does not include it. */
  readonly commitLogOffset: number;
  readonly text: string;
}

/** The handles of the messages that one pop took from one queue. They differ only in their last two words. */
export class QueueHandles {
  readonly #common: ReceiptHandle;
  readonly #start: string;
  #startBytes: Text | undefined;

  /** `common` is one of the handles. This object takes it over, and clears its queueOffset. */
  constructor(common: ReceiptHandle) {
    common.queueOffset = undefined;
    this.#common = common;
    // `join` gives a flat string, while `+` would give a V8 rope, which is slower to copy and to compare.
    this.#start = [receiptHandleText(common), ''].join(' ');
  }

  /** Writes the text of `of(…)`, without making a string. */
  write(out: WireWriter, queueOffset: number, commitLogOffset: number): void {
    this.#startBytes ??= Text.of(this.#start);
    out.putText(this.#startBytes);
    out.putDigits(queueOffset);
    out.putByte(SPACE);
    out.putDigits(commitLogOffset);
  }

  of(queueOffset: number, commitLogOffset: number): ProxyHandle {
    return proxyHandle(this.#common, commitLogOffset, `${this.#start}${queueOffset} ${commitLogOffset}`, queueOffset);
  }

  /** Parses `text` if it is one of these handles, and returns undefined otherwise. */
  read(text: string): ProxyHandle | undefined {
    const from = this.#start.length;
    if (text.slice(0, from) !== this.#start) return undefined;
    const space = text.indexOf(' ', from);
    const queueOffset = digitsIn(text, from, space);
    const commitLogOffset = digitsIn(text, space + 1, text.length);
    return queueOffset < 0 || commitLogOffset < 0
      ? undefined
      : proxyHandle(this.#common, commitLogOffset, text, queueOffset);
  }
}

/** Returns the value of 1 to 15 digits, or -1 for anything else. */
function digitsIn(text: string, start: number, end: number): number {
  if (end <= start || end - start > 15) return -1;
  let value = 0;
  for (let at = start; at < end; at++) {
    const digit = text.charCodeAt(at) - 0x30;
    if (digit < 0 || digit > 9) return -1;
    value = 10 * value + digit;
  }
  return value;
}

/** The handles of the last pop are kept, because consumers acknowledge its messages one after the other. */
let lastRead: QueueHandles | undefined;

/**
 * Parses a handle. RocketMQ answers an invalid one with INTERNAL_SERVER_ERROR. We don't, because the Java client would
 * retry the call for ever.
 * @throws ProxyError INVALID_RECEIPT_HANDLE
 */
export function readHandle(text: string): ProxyHandle {
  return lastRead?.read(text) ?? parseHandle(text);
}

function parseHandle(text: string): ProxyHandle {
  const handle = parseReceiptHandle(text);
  if (typeof handle === 'string') throw invalid(handle);
  const { queueId, queueOffset, retryFlag } = handle;
  if (queueId < 0 || queueOffset === undefined || realTopicOf('', '', retryFlag) === undefined) {
    throw invalid(`it names no message: ${text.slice(0, 256)}`);
  }
  lastRead = new QueueHandles(handle);
  return proxyHandle(handle, Number(NINTH_WORD.exec(text)?.[1] ?? -1), text, queueOffset);
}

/** The fields are copied one by one, because a spread is slow here. */
function proxyHandle(handle: ReceiptHandle, commitLogOffset: number, text: string, queueOffset: number): ProxyHandle {
  return {
    startOffset: handle.startOffset,
    popTime: handle.popTime,
    invisibleTimeMs: handle.invisibleTimeMs,
    reviveQueueId: handle.reviveQueueId,
    retryFlag: handle.retryFlag,
    brokerName: handle.brokerName,
    queueId: handle.queueId,
    queueOffset,
    commitLogOffset,
    text,
  };
}

function invalid(why: string): ProxyError {
  return new ProxyError(Code.INVALID_RECEIPT_HANDLE, `the receipt handle cannot be read: ${why}`);
}

/** Returns the time, in ms since the Unix epoch, at which the message is visible again. */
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

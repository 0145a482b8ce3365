// The three strings in a pop response that describe its messages, with one item per queue. RocketMQ calls this
// ExtraInfoUtil.
//
//   startOffsetInfo   retryFlag queueId startOffset                 joined by ";"
//   msgOffsetInfo     retryFlag queueId offset,offset,...           in the order of the messages
//   orderCountInfo    retryFlag queueId count, and retryFlag qo<queueId>%<offset> count

import { writeDigits } from '../../common/index.ts';
import { isSafeLong } from './java-numbers.ts';
import { retryFlagOf } from './pop-names.ts';

const COMMA = 0x2c;
/** A safe integer has at most 16 digits, and a comma follows it. */
const MAX_OFFSET_CHARS = 17;
let digits = Buffer.alloc(0);

/** Returns `info` with one more item. */
export function addItem(info: string, item: string): string {
  return info === '' ? item : `${info};${item}`;
}

export function startOffsetItem(topic: string, queueId: number, startOffset: number): string {
  return `${retryFlagOf(topic)} ${queueId} ${startOffset}`;
}

/** Only the first `count` of `offsets` are used. */
export function messageOffsetsItem(topic: string, queueId: number, offsets: ArrayLike<number>, count: number): string {
  // Joining strings would make three for each offset, and V8 keeps those of numbers in a cache.
  if (digits.length < count * MAX_OFFSET_CHARS) digits = Buffer.allocUnsafeSlow(count * MAX_OFFSET_CHARS);
  let end = 0;
  for (let i = 0; i < count; i++) {
    if (i > 0) digits[end++] = COMMA;
    end = writeDigits(offsets[i]!, digits, end);
  }
  return `${retryFlagOf(topic)} ${queueId} ${digits.toString('latin1', 0, end)}`;
}

export function queueOrderCountItem(topic: string, queueId: number, count: number): string {
  return `${retryFlagOf(topic)} ${queueId} ${count}`;
}

export function offsetOrderCountItem(topic: string, queueId: number, offset: number, count: number): string {
  return `${retryFlagOf(topic)} qo${queueId}%${offset} ${count}`;
}

/**
 * Parses startOffsetInfo or orderCountInfo. The items are keyed by `retryFlag@queueId` (or `retryFlag@qo...`). Returns
 * undefined if the text is invalid.
 */
export function parseNumberInfo(info: string | undefined): Map<string, number> | undefined {
  const numbers = new Map<string, number>();
  if (info === undefined || info === '') return numbers;
  for (const item of info.split(';')) {
    const parts = item.split(' ');
    const key = `${parts[0]}@${parts[1]}`;
    if (parts.length !== 3 || numbers.has(key) || !isSafeLong(parts[2]!)) return undefined;
    numbers.set(key, Number(parts[2]));
  }
  return numbers;
}

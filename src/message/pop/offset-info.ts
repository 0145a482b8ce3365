// The three strings in a pop response that describe its messages, with one item per queue. RocketMQ calls this
// ExtraInfoUtil.
//
//   startOffsetInfo   retryFlag queueId startOffset                 joined by ";"
//   msgOffsetInfo     retryFlag queueId offset,offset,...           in the order of the messages
//   orderCountInfo    retryFlag queueId count, and retryFlag qo<queueId>%<offset> count

import { isSafeLong } from './java-numbers.ts';
import { retryFlagOf } from './pop-names.ts';

/** Returns `info` with one more item. */
export function addItem(info: string, item: string): string {
  return info === '' ? item : `${info};${item}`;
}

export function startOffsetItem(topic: string, queueId: number, startOffset: number): string {
  return `${retryFlagOf(topic)} ${queueId} ${startOffset}`;
}

/** Only the first `count` of `offsets` are used. */
export function messageOffsetsItem(topic: string, queueId: number, offsets: ArrayLike<number>, count: number): string {
  let item = `${retryFlagOf(topic)} ${queueId} `;
  for (let i = 0; i < count; i++) item += i === 0 ? offsets[i]! : `,${offsets[i]}`;
  return item;
}

export function queueOrderCountItem(topic: string, queueId: number, count: number): string {
  return `${retryFlagOf(topic)} ${queueId} ${count}`;
}

export function offsetOrderCountItem(topic: string, queueId: number, offset: number, count: number): string {
  return `${retryFlagOf(topic)} qo${queueId}%${offset} ${count}`;
}

/** Parses the items, keyed by `retryFlag@queueId` (or `retryFlag@qo...`); undefined if the text is invalid. */
function parseInfo(info: string | undefined): Map<string, string> | undefined {
  const items = new Map<string, string>();
  if (info === undefined || info === '') return items;
  for (const item of info.split(';')) {
    const parts = item.split(' ');
    const key = `${parts[0]}@${parts[1]}`;
    if (parts.length !== 3 || items.has(key)) return undefined;
    items.set(key, parts[2]!);
  }
  return items;
}

/** Parses startOffsetInfo or orderCountInfo; undefined if the text is invalid. */
export function parseNumberInfo(info: string | undefined): Map<string, number> | undefined {
  const numbers = new Map<string, number>();
  const items = parseInfo(info);
  if (items === undefined) return undefined;
  for (const [key, text] of items) {
    if (!isSafeLong(text)) return undefined;
    numbers.set(key, Number(text));
  }
  return numbers;
}

/** Parses msgOffsetInfo; undefined if the text is invalid. */
export function parseMessageOffsets(info: string | undefined): Map<string, number[]> | undefined {
  const offsets = new Map<string, number[]>();
  const items = parseInfo(info);
  if (items === undefined) return undefined;
  for (const [key, text] of items) {
    const list = text.split(',');
    if (!list.every(isSafeLong)) return undefined;
    offsets.set(key, list.map(Number));
  }
  return offsets;
}

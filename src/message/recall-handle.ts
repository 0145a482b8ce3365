// A sender cancels a timer message with a recall handle, which is the base64url of `v1 TOPIC BROKER TIME UNIQ_KEY`.
// TIME is the start of the timer slot that holds the message (TIMER_OUT_MS), plus 1 ms. RocketMQ calls this
// RecallMessageHandle.

import { isRetryTopic } from '../protocol/index.ts';
import { PropertyName } from './property-names.ts';

export interface RecallHandle {
  readonly topic: string;
  readonly brokerName: string;
  /** TIME as it appears in the handle. It is not checked to be a number. */
  readonly timestamp: string;
  readonly messageId: string;
}

export function encodeRecallHandle({ topic, brokerName, timestamp, messageId }: RecallHandle): string {
  const text = Buffer.from(['v1', topic, brokerName, timestamp, messageId].join(' '), 'utf8').toString('base64url');
  return text + '='.repeat((4 - (text.length % 4)) % 4);
}

/** Returns undefined if the text is not a handle. */
export function decodeRecallHandle(text: string): RecallHandle | undefined {
  if (!/^[\w-]+={0,2}$/.test(text)) return undefined;
  const items = Buffer.from(text, 'base64url').toString('utf8').split(' ');
  if (items[0] !== 'v1' || items.length < 5) return undefined;
  // A broker's name may hold spaces.
  const time = items.length > 5 && /^\d+$/.test(items.at(-2)!) ? items.length - 2 : 3;
  const brokerName = items.slice(2, time).join(' ');
  return { topic: items[1]!, brokerName, timestamp: items[time]!, messageId: items[time + 1]! };
}

/**
 * Returns the handle of a message that went to the timer's topic, or undefined for any other message. A retry that
 * waits in the timer has no handle either.
 */
export function recallHandleOf(properties: ReadonlyMap<string, string>, brokerName: string): string | undefined {
  const out = properties.get(PropertyName.TIMER_OUT_MS);
  const topic = properties.get(PropertyName.REAL_TOPIC);
  if (out === undefined || topic === undefined || isRetryTopic(topic) || !/^\d{1,15}$/.test(out)) return undefined;
  const messageId = properties.get(PropertyName.UNIQ_KEY) ?? '';
  return encodeRecallHandle({ topic, brokerName, timestamp: String(Number(out) + 1), messageId });
}

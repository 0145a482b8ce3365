// The type that a message's properties show. RocketMQ: TopicMessageType#parseFromMessageProperty.

import { PropertyName } from '../../message/index.ts';
import { Code, MessageType } from '../protocol/codes.ts';
import { ProxyError } from '../proxy-error.ts';

export type MessageTypeName = keyof typeof MessageType;

/** In RocketMQ's order: the first one counts. */
const SIGNS: ReadonlyArray<readonly [name: string, type: MessageTypeName]> = [
  [PropertyName.DELAY, 'DELAY'],
  [PropertyName.TIMER_DELIVER_MS, 'DELAY'],
  [PropertyName.TIMER_DELAY_SEC, 'DELAY'],
  [PropertyName.TIMER_DELAY_MS, 'DELAY'],
  [PropertyName.SHARDING_KEY, 'FIFO'],
  [PropertyName.PRIORITY, 'PRIORITY'],
  [PropertyName.LITE_TOPIC, 'LITE'],
];

export function typeOf(properties: ReadonlyMap<string, string>): MessageTypeName {
  if (properties.get(PropertyName.TRAN_MSG)?.toLowerCase() === 'true') return 'TRANSACTION';
  for (const [name, type] of SIGNS) if (properties.has(name)) return type;
  return 'NORMAL';
}

/** Whether a topic's messages must have its type. Retry and dead-letter topics accept any type. */
export function isTyped(topic: string): boolean {
  return !topic.startsWith('%RETRY%') && !topic.startsWith('%DLQ%');
}

/** @throws ProxyError MESSAGE_PROPERTY_CONFLICT_WITH_TYPE */
export function expectType(topicType: string, actual: MessageTypeName): void {
  if (topicType === 'MIXED' || topicType === actual) return;
  const text = `TopicMessageType validate failed, the expected type is ${topicType}, but actual type is ${actual}`;
  throw new ProxyError(Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, text);
}

/** What a topic of this type takes. */
export function acceptedTypes(topicType: string): readonly number[] {
  if (topicType === 'MIXED') return [MessageType.NORMAL, MessageType.FIFO, MessageType.DELAY, MessageType.TRANSACTION];
  return [MessageType[topicType as MessageTypeName] ?? 0];
}

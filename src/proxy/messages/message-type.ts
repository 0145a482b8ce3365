// The type that a message's properties show. RocketMQ: TopicMessageType#parseFromMessageProperty.

import { PropertyName } from '../../message/index.ts';
import { Code, MessageType } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';

export type MessageTypeName = keyof typeof MessageType;

/** One bit for each type that a property can show. The lowest one counts, as in RocketMQ. */
const Sign = { TRANSACTION: 1, DELAY: 2, FIFO: 4, PRIORITY: 8, LITE: 16 } as const;
const TYPES = Object.keys(Sign) as MessageTypeName[];

const SIGNS: ReadonlyMap<string, number> = new Map([
  [PropertyName.TRAN_MSG, Sign.TRANSACTION],
  [PropertyName.DELAY, Sign.DELAY],
  [PropertyName.TIMER_DELIVER_MS, Sign.DELAY],
  [PropertyName.TIMER_DELAY_SEC, Sign.DELAY],
  [PropertyName.TIMER_DELAY_MS, Sign.DELAY],
  [PropertyName.SHARDING_KEY, Sign.FIFO],
  [PropertyName.PRIORITY, Sign.PRIORITY],
  [PropertyName.LITE_TOPIC, Sign.LITE],
]);

/** The type that a property shows; 0 for none. Without `value`, the one that it can show. */
export function signOf(name: string, value: { toString(): string } = 'true'): number {
  const sign = SIGNS.get(name) ?? 0;
  return sign === Sign.TRANSACTION && value.toString().toLowerCase() !== 'true' ? 0 : sign;
}

export function typeOfSigns(signs: number): MessageTypeName {
  return signs === 0 ? 'NORMAL' : TYPES[31 - Math.clz32(signs & -signs)]!;
}

export function typeOf(properties: ReadonlyMap<string, string>): MessageTypeName {
  let signs = 0;
  for (const [name, value] of properties) signs |= signOf(name, value);
  return typeOfSigns(signs);
}

/** Whether a topic's messages must have its type. Retry and dead-letter topics accept any type. */
export function isTyped(topic: string): boolean {
  return !topic.startsWith('%RETRY%') && !isDeadLetterTopic(topic);
}

export function isDeadLetterTopic(topic: string): boolean {
  return topic.startsWith('%DLQ%');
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

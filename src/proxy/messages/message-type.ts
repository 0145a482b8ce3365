// Compares the type of a message with that of its topic.

import type { MessageTypeName } from '../../message/index.ts';
import { Code, MessageType } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';

/** @throws ProxyError MESSAGE_PROPERTY_CONFLICT_WITH_TYPE */
export function expectType(topicType: string, actual: MessageTypeName): void {
  if (topicType === 'MIXED' || topicType === actual) return;
  const text = `TopicMessageType validate failed, the expected type is ${topicType}, but actual type is ${actual}`;
  throw new ProxyError(Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, text);
}

/** Returns the types of messages that a topic of this type takes. */
export function acceptedTypes(topicType: string): readonly number[] {
  if (topicType === 'MIXED') return [MessageType.NORMAL, MessageType.FIFO, MessageType.DELAY, MessageType.TRANSACTION];
  return [MessageType[topicType as MessageTypeName] ?? 0];
}

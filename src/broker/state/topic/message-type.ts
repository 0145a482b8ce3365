// Which type a topic demands of its messages, and the priority of a message.

import { topicTypeOf } from '../../../message/index.ts';
import { isRetryOrDeadLetterTopic } from '../../../protocol/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { TopicConfig } from './topic-config.ts';

/** Returns the type that messages sent to a topic must have, or undefined if any type is allowed. */
export function expectedType(config: BrokerConfig, topic: TopicConfig): string | undefined {
  if (!config.gantryTopicMessageTypeCheck || isRetryOrDeadLetterTopic(topic.topicName)) return undefined;
  const type = topicTypeOf(topic.attributes);
  return type === 'MIXED' ? undefined : type;
}

const INT_MAX = 0x7fff_ffff;

/** Reads the property PRIORITY, which is 0 or more. Returns -1 if the message has no priority. */
export function parsePriority(text: string | undefined): number {
  const value = text !== undefined && /^\+?\d+$/.test(text) ? Number(text) : -1;
  return value > INT_MAX ? -1 : value;
}

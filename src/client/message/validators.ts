// Checks messages and names before they are sent. The limits are those of the broker. In RocketMQ, see Validators and
// TopicValidator.

import { checkArgument, GantryError, is, isRecord, type Rule } from '../../common/index.ts';
import { PropertyName, RESERVED_PROPERTIES } from '../../message/index.ts';
import { isNotAllowedSendTopic, LEGAL_NAME, MAX_GROUP_LENGTH, maxTopicLength } from '../../protocol/index.ts';

/** A string. A number is taken as its digits. */
export const NAME: Rule = {
  ...is.text,
  correct: (value) => (typeof value === 'number' || typeof value === 'bigint' ? String(value) : value),
};

export const QUEUE: Rule = {
  allowed: 'a queue: { topic: string, brokerName: string, queueId: number }',
  passes: (value) =>
    isRecord(value) &&
    is.text.passes(value['topic']) &&
    is.text.passes(value['brokerName']) &&
    Number.isInteger(value['queueId']),
  correct: (value) =>
    isRecord(value) && ['string', 'bigint'].includes(typeof value['queueId'])
      ? { ...value, queueId: Number(value['queueId']) }
      : value,
};

/** A send needs only the broker and the number of a queue, since the message names the topic. */
export function queueOfTopic(queue: unknown, topic: string): unknown {
  return isRecord(queue) && !is.text.passes(queue['topic']) ? { ...queue, topic } : queue;
}

/** @throws GantryError CONFIG_VALUE */
export function checkGroup(group: string): void {
  checkArgument('group', group, is.text);
  if (group.trim() === '') throw new GantryError('CONFIG_VALUE', 'a group name is needed');
  if (group.length > MAX_GROUP_LENGTH) {
    throw new GantryError(
      'CONFIG_VALUE',
      `the group name has ${group.length} characters, ${MAX_GROUP_LENGTH} are allowed; brokers refuse a longer one, so shorten it`,
    );
  }
  if (!LEGAL_NAME.test(group)) {
    throw new GantryError('CONFIG_VALUE', `the group name "${group}" may only hold % | a-z A-Z 0-9 _ -`);
  }
}

/** @throws GantryError MESSAGE */
export function checkTopic(topic: string): void {
  checkArgument('topic', topic, is.text, undefined, 'MESSAGE');
  if (topic.trim() === '') throw new GantryError('MESSAGE', 'a topic is needed');
  const limit = maxTopicLength(topic);
  if (topic.length > limit) {
    throw new GantryError('MESSAGE', `the topic has ${topic.length} characters, ${limit} are allowed`);
  }
  if (!LEGAL_NAME.test(topic)) {
    throw new GantryError('MESSAGE', `the topic "${topic}" may only hold % | a-z A-Z 0-9 _ -`);
  }
}

/** @throws GantryError MESSAGE for a topic that only brokers write to. */
export function checkSendTopic(topic: string): void {
  checkTopic(topic);
  if (isNotAllowedSendTopic(topic)) throw new GantryError('MESSAGE', `nobody may send to the system topic ${topic}`);
}

/** @throws GantryError MESSAGE */
export function checkUserProperty(name: string, value: string): void {
  if (RESERVED_PROPERTIES.has(name)) {
    throw new GantryError('MESSAGE', `the property name ${name} is reserved by RocketMQ`);
  }
  if (name === PropertyName.DEDUPLICATION_ID) {
    throw new GantryError('MESSAGE', `the property name ${name} is reserved; give the id as deduplicationId`);
  }
  checkPropertyText(name, 'property name');
  checkPropertyText(value, `value of the property ${name}`);
}

/** Empty texts would be lost, and separators cannot be escaped. @throws GantryError MESSAGE */
export function checkPropertyText(text: string, what: string): void {
  if (text === '') throw new GantryError('MESSAGE', `the ${what} is empty`);
  if (text.includes('\u0001') || text.includes('\u0002')) {
    throw new GantryError('MESSAGE', `the ${what} holds a character (0x01 or 0x02) that separates properties`);
  }
}

/**
 * Returns the items of a Set or another iterable object. Any other value is returned unchanged, so that a rule can
 * refuse it.
 */
export function arrayOf<T>(items: Iterable<T>): T[] {
  return (typeof items === 'object' && items !== null && Symbol.iterator in items ? [...items] : items) as T[];
}

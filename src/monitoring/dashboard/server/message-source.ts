// Defines `MessageSource`, the interface through which searches read one broker's messages. This file implements it on the
// store of a broker in this process, and java-parts.ts implements it with requests to a Java broker.

import { type BrokerContext, isRecall, Search } from '../../../broker/index.ts';
import { nextTurn } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import type { Place } from '../api.ts';
import { type Input, Refusal } from './input.ts';
import { type Found, readFrom } from './records.ts';
import type { User } from './user.ts';

export interface MessageSource {
  /** Returns the end of each queue, or undefined if the broker does not have the topic. */
  endsOf(topic: string): Promise<number[] | undefined>;
  /** Reads the first message at or after a place. */
  readFrom(place: Place): Promise<Found | undefined>;
  offsetAt(topic: string, queue: number, time: number): Promise<number>;
  /** Returns the newest `count` messages from the index, the oldest first, and whether there may be more. */
  indexed(
    topic: string,
    by: 'id' | 'key',
    key: string,
    count: number,
  ): Promise<{ messages: StoredMessage[]; isCut: boolean }>;
  /** Returns what looks like a record at the place that an offset id names. */
  recordAt(id: { address: string; offset: number }): Promise<Uint8Array | undefined>;
}

export interface MessageSourceCall {
  readonly input: Input;
  readonly user: User;
  readonly messageSource: MessageSource;
}

/** An index keeps keys and ids together, and Java's compares only hashes. */
export function isNamed({ messageId, properties }: StoredMessage, by: 'id' | 'key', name: string): boolean {
  return by === 'id' ? messageId === name : (properties.get(PropertyName.KEYS)?.split(' ').includes(name) ?? false);
}

export function messageSourceOf(context: BrokerContext): MessageSource {
  const { clock, store, topics } = context;
  return {
    async endsOf(topic) {
      const config = topics.select(topic);
      if (config === undefined || !topics.has(topic)) return undefined;
      const length = Math.max(config.readQueueNums, config.writeQueueNums);
      return Array.from({ length }, (_, queue) => store.maxOffsetInQueue(topic, queue));
    },
    async readFrom(place) {
      // A page reads many messages, so yield to the event loop before each one to let the broker serve its clients.
      await nextTurn(clock);
      return readFrom(store, place);
    },
    offsetAt: async (topic, queue, time) => store.offsetInQueueByTime(topic, queue, time, 'LOWER'),
    async indexed(topic, by, key, count) {
      const search = new Search(context);
      const found = await search.copies(key, topic);
      const copies = found.filter((copy) => copy.group === undefined && !isRecall(copy) && isNamed(copy, by, key));
      const isPartial = search.isCut || !search.isComplete;
      if (isPartial && copies.length === 0) throw new Refusal(503, [...search.notes].join(' '));
      // A message that is not in its topic yet is listed with its newest copy.
      const newest = new Map(copies.map((copy) => [copy.messageId, copy]));
      const listed = copies.filter((copy) => copy.topic === topic || newest.get(copy.messageId) === copy);
      return { messages: listed.slice(-count), isCut: isPartial || listed.length > count };
    },
    recordAt: ({ offset }) => store.recordAt(offset),
  };
}

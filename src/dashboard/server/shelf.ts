// Defines `Shelf`, the interface through which searches read one broker's messages. This file implements it on the
// store of a broker in this process, and java-parts.ts implements it with requests to a Java broker.

import type { BrokerContext } from '../../broker/index.ts';
import { decodeMessages, type StoredMessage } from '../../message/index.ts';
import type { Place } from '../api.ts';
import type { Input } from './input.ts';
import { type Found, readFrom } from './records.ts';
import type { Visitor } from './visitor.ts';

export interface Shelf {
  /** Returns the end of each queue, or undefined if the broker does not have the topic. */
  endsOf(topic: string): Promise<number[] | undefined>;
  /** Reads the first message at or after a place. */
  readFrom(place: Place): Promise<Found | undefined>;
  offsetAt(topic: string, queue: number, time: number): Promise<number>;
  /** Returns at most `count` messages from the index, the oldest first. */
  indexed(topic: string, by: 'id' | 'key', key: string, count: number): Promise<StoredMessage[]>;
  /** Returns what looks like a record at the place that an offset id names. */
  recordAt(id: { address: string; offset: number }): Promise<Uint8Array | undefined>;
  groupsOf(topic: string): Promise<readonly string[]>;
  /** Returns -1 if the group has no offset in the queue. */
  offsetOf(group: string, topic: string, queue: number): Promise<number>;
}

export interface ShelfCall {
  readonly input: Input;
  readonly visitor: Visitor;
  readonly shelf: Shelf;
}

export function shelfOf({ clock, offsets, store, topics }: BrokerContext): Shelf {
  return {
    async endsOf(topic) {
      const config = topics.select(topic);
      if (config === undefined || !topics.has(topic)) return undefined;
      const length = Math.max(config.readQueueNums, config.writeQueueNums);
      return Array.from({ length }, (_, queue) => store.maxOffsetInQueue(topic, queue));
    },
    async readFrom(place) {
      // A page reads many messages, so yield to the event loop before each one to let the broker serve its clients.
      await new Promise<void>((resolve) => clock.soon(resolve));
      return readFrom(store, place);
    },
    offsetAt: async (topic, queue, time) => store.offsetInQueueByTime(topic, queue, time, 'LOWER'),
    async indexed(topic, by, key, count) {
      const { records } = await store.queryMessage(
        topic,
        key,
        count,
        0,
        Number.MAX_SAFE_INTEGER,
        by === 'id' ? 'U' : 'K',
      );
      return records.flatMap((record) => decodeMessages(record));
    },
    recordAt: ({ offset }) => store.recordAt(offset),
    groupsOf: async (topic) => offsets.groupsOf(topic),
    offsetOf: async (group, topic, queue) => offsets.query(group, topic, queue),
  };
}

// Says which messages an operator has purged. Their records stay in the log until retention removes their files.
//
//   where the message is            what ends it
//   in a queue                      the queue's PURGED_MARK, which hides it from every read (claims.ts)
//   in a retry topic                the mark too, or behind a retry that stays, the bound below (retry-filter.ts)
//   in the timer, at a delay level  a bound in config/gantryPurges.json, by which it is dropped like the waiting message of a
//                                   deleted topic. So a purge needs no room for a cancellation of each

import { type JsonObject, readInteger, readList } from '../../common/index.ts';
import { normalTopicOf, PropertyName, type StoredMessage } from '../../message/index.ts';
import { isRetryTopic, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../protocol/index.ts';
import type { RecordStamps } from '../index.ts';

export const PURGES_FILE = 'gantryPurges.json';

/**
 * A waiting record is purged if it lies before the physical offset `below`, and was stored before `storedMs` or born
 * before `bornMs`. The born time finds the later copies of an old message. The file maps a topic to its `bounds`.
 */
export type Bound = { readonly below: number; readonly storedMs: number; readonly bornMs: number };

interface Waiting {
  readonly topic: string;
  readonly properties: { get(name: string): string | undefined };
}

/** The broker answers from its tables in memory, and the tools for a store from their saved copies. */
export abstract class PurgedMessages {
  /** The entries of PURGES_FILE, by topic. */
  abstract readonly table: { readonly size: number; entry(topic: string): JsonObject | undefined };

  /** Returns the offset before which the messages of a queue are purged. Without a purge, it is at most 0. */
  abstract endOf(topic: string, queueId: number): number;

  /** Tells whether a stored message is purged, wherever it is. */
  covers(message: StoredMessage): boolean {
    return message.queueOffset < this.endOf(message.topic, message.queueId) || this.drops(message);
  }

  /** Tells whether a record is a delayed message or a retry that was purged with its topic. */
  drops(message: StoredMessage): boolean {
    const topic = this.table.size === 0 ? undefined : awaitedTopicOf(message);
    return topic !== undefined && this.dropsFor(topic, message);
  }

  /** Works like `drops`, for a caller that knows the topic to which the message was sent. */
  dropsFor(topic: string, record: RecordStamps): boolean {
    const entry = this.table.entry(topic);
    return entry !== undefined && boundsIn(entry).some((bound) => isBehind(bound, record));
  }
}

function isBehind({ below, bornMs, storedMs }: Bound, record: RecordStamps): boolean {
  return record.physicalOffset < below && (record.storeTimestamp < storedMs || record.bornTimestamp < bornMs);
}

/** Returns the topic to which a delayed message or a retry was sent. Other records, and cancellations, have none. */
export function awaitedTopicOf({ properties, topic }: Waiting): string | undefined {
  const isDelayed = topic === TIMER_TOPIC || topic === SCHEDULE_TOPIC;
  if (!(isDelayed || isRetryTopic(topic)) || properties.get(PropertyName.TIMER_DEL_UNIQKEY) !== undefined)
    return undefined;
  const target = isDelayed ? (properties.get(PropertyName.REAL_TOPIC) ?? '') : topic;
  return originOfTarget(target, properties.get(PropertyName.ORIGIN_GROUP), properties.get(PropertyName.RETRY_TOPIC));
}

/** `target` may be a retry topic. The other two arguments are the message's ORIGIN_GROUP and RETRY_TOPIC. */
export function originOfTarget(target: string, group: string | undefined, named: string | undefined): string {
  if (!isRetryTopic(target)) return target;
  const popped = group === undefined ? target : normalTopicOf(target, group);
  return popped === target ? (named ?? target) : popped;
}

export function boundsIn(entry: JsonObject): Bound[] {
  return (readList(entry, 'bounds') ?? []).map((json) => {
    const read = (name: keyof Bound): number => readInteger(json as JsonObject, name) ?? 0;
    return { below: read('below'), storedMs: read('storedMs'), bornMs: read('bornMs') };
  });
}

// Reads the saved progress of consumer groups, and reconstructs as much of it as possible from the log.

import { GantryError, newMap } from '../common/index.ts';
import { CK_TAG, decodeCheckPoint, offsetByIndex, PropertyName, toMessage } from '../message/index.ts';
import { HIDING_MARKS, isInternalTopic, isRetryTopic, REVIVE_GROUP, withoutRetryPrefix } from '../protocol/index.ts';
import { isLightQueue } from '../store/index.ts';
import { groupAt, markedEnds } from '../store/tables/index.ts';
import { withTable } from './config-files.ts';
import { keptQueues, queueKey } from './kept-queues.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { LogCursor, type QueueFiles } from './verify/index.ts';

export interface GroupOffset {
  readonly topic: string;
  readonly group: string;
  readonly queueId: number;
  readonly offset: number;
}

export interface OffsetSpec {
  /** Names readers that the store does not know of, as `topic@group`. */
  readers?: readonly string[] | undefined;
  /**
   * A group whose offset is unknown resumes at the first message stored at or after this time. By default it resumes at
   * the oldest message.
   */
  since?: number | undefined;
}

export function offsetsPath({ tables }: StoreDirectory): string {
  return tables.pathOf('consumerOffsets');
}

export function savedOffsets(store: StoreDirectory): GroupOffset[] {
  return [...store.tables.entries('consumerOffsets')].flatMap(([key, queues]) =>
    Object.entries(queues).map(([id, offset]) => ({
      ...splitReader(key),
      queueId: Number(id),
      offset: Number(offset),
    })),
  );
}

/** Returns a function that gives the offset before which a mark hides the messages of a queue, or 0. */
export function hiddenEnds({ tables }: StoreDirectory): (topic: string, queueId: number) => number {
  const ends = markedEnds(tables.entries('consumerOffsets'), HIDING_MARKS);
  return (topic, queueId) => ends.get(topic)?.get(queueId) ?? 0;
}

export function splitReader(key: string): { topic: string; group: string } {
  const at = groupAt(key);
  return { topic: key.slice(0, at), group: key.slice(at + 1) };
}

export function queuesByTopic(store: StoreDirectory): Map<string, Map<number, QueueFiles>> {
  const topics = new Map<string, Map<number, QueueFiles>>();
  for (const queue of store.queues) topics.getOrInsertComputed(queue.topic, newMap).set(queue.queueId, queue);
  return topics;
}

/**
 * Returns the saved offsets, each capped at the end of its queue. With a higher offset, a group would miss the next
 * messages.
 */
export function limitedOffsets(store: StoreDirectory): { offsets: GroupOffset[]; beyond: GroupOffset[] } {
  const queues = queuesByTopic(store);
  const beyond: GroupOffset[] = [];
  const offsets = savedOffsets(store).map((saved) => {
    const end = queues.get(saved.topic)?.get(saved.queueId)?.maxOffset ?? 0;
    if (saved.offset <= end || isLightQueue(saved.topic) || !store.hasTopic(saved.topic)) return saved;
    beyond.push(saved);
    // The revive group saves the last record that is done, not the next one.
    return { ...saved, offset: saved.group === REVIVE_GROUP ? end - 1 : end };
  });
  return { offsets, beyond };
}

/**
 * Returns the text of the offsets file. If `offsets` has two entries for the same queue and group, the later entry
 * wins.
 */
export function offsetsText(store: StoreDirectory, offsets: readonly GroupOffset[]): string {
  const table = new Map<string, Map<number, number>>();
  for (const { topic, group, queueId, offset } of offsets)
    table.getOrInsertComputed(`${topic}@${group}`, newMap).set(queueId, offset);
  return withTable(store.tables.json('consumerOffsets'), 'offsetTable', table);
}

/**
 * Saved offsets are kept. Missing offsets of pop consumers are taken from their check points in the log. For other
 * consumers the log has only retries, which show that a group reads a topic, but not how far.
 */
export function rebuiltOffsets(store: StoreDirectory, spec: OffsetSpec, progress?: Progress): GroupOffset[] {
  const queues = queuesByTopic(store);
  for (const reader of spec.readers ?? []) {
    if (!queues.has(splitReader(reader).topic)) {
      throw new GantryError('CONFIG_VALUE', `${reader}: the store has no queue of this topic`);
    }
  }
  const { readers, popped } = tracesInLog(store, progress);
  const from = spec.since === undefined ? store.log.start : store.times.startOf(spec.since);
  const kept = keptQueues(store, (_, { storeTimestamp }) => storeTimestamp >= (spec.since ?? 0));
  const guessed = [...readers, ...(spec.readers ?? [])].map(splitReader).flatMap(({ topic, group }) =>
    [...(queues.get(topic)?.values() ?? [])].map((queue) => ({
      topic,
      group,
      queueId: queue.queueId,
      offset: kept.get(queueKey(queue))?.runs[0]?.[0] ?? queue.minOffset(from),
    })),
  );
  const possible = popped.filter(
    ({ topic, queueId, offset }) => offset <= (queues.get(topic)?.get(queueId)?.maxOffset ?? -1),
  );
  return [...guessed, ...possible, ...limitedOffsets(store).offsets];
}

function tracesInLog({ log }: StoreDirectory, progress?: Progress): { readers: Set<string>; popped: GroupOffset[] } {
  const readers = new Set<string>();
  const popped = new Map<string, GroupOffset>();
  const cursor = new LogCursor(log, log.first, { progress });
  while (cursor.next()) {
    const stored = cursor.topic;
    if (!isRetryTopic(stored) && !isInternalTopic(stored)) continue;
    const { properties, body } = toMessage(cursor.bytes, cursor.record);
    const origin = properties.get(PropertyName.RETRY_TOPIC);
    if (isRetryTopic(stored) && origin !== undefined) {
      for (const topic of [origin, stored]) readers.add(`${topic}@${withoutRetryPrefix(stored)}`);
    }
    const isCheckPoint =
      isInternalTopic(properties.get(PropertyName.REAL_TOPIC) ?? stored) &&
      properties.get(PropertyName.TAGS) === CK_TAG;
    const point = isCheckPoint ? decodeCheckPoint(Buffer.from(body).toString()) : undefined;
    if (point === undefined || point.num < 1) continue;
    const { topic, group, queueId } = point;
    const key = `${topic}@${group}@${queueId}`;
    const offset = Math.max(popped.get(key)?.offset ?? 0, offsetByIndex(point, point.num - 1) + 1);
    popped.set(key, { topic, group, queueId, offset });
    readers.add(`${topic}@${group}`);
  }
  return { readers, popped: [...popped.values()] };
}

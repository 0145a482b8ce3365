// Says in which queues the records of kept files are.

import { GantryError } from '../common/index.ts';
import { type StoredMessage, toMessage } from '../message/index.ts';
import { furtherPlaces, innerRange, isLightQueue, mayGoFurther } from '../store/index.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { type Fault, LogCursor } from './verify/index.ts';

/** A record has the offsets [offset, offset + count) of a queue. */
export interface QueuePlace {
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
  readonly count: number;
}

export interface KeptRecord {
  /** It stands at the record until the next one is read. */
  readonly cursor: LogCursor;
  readonly message: StoredMessage;
  /** Its own queue comes first, and then its light queues. Those of deleted topics are left out. */
  readonly places: readonly QueuePlace[];
}

export function queueKey({ topic, queueId }: Pick<QueuePlace, 'topic' | 'queueId'>): string {
  return `${queueId} ${topic}`;
}

/** Yields the intact records of the kept files, in the order of the log. */
export function* keptRecords(
  store: StoreDirectory,
  options: { progress?: Progress | undefined; onKeptFault?: (fault: Fault) => void } = {},
): Generator<KeptRecord> {
  const { log, marks } = store;
  for (const cursor = new LogCursor(log, log.first, options); cursor.nextKept();) {
    const message = toMessage(cursor.bytes, cursor.record);
    const places = placesOf(store, message).filter(({ topic }) => message.physicalOffset >= marks.deleted.endOf(topic));
    yield { cursor, message, places };
  }
}

function placesOf(store: StoreDirectory, { topic, queueId, queueOffset, properties }: StoredMessage): QueuePlace[] {
  if (store.isBatchTopic(topic)) {
    const { base, count } = innerRange(properties, queueOffset);
    return [{ topic, queueId, offset: base, count }];
  }
  const further = (mayGoFurther(topic) && furtherPlaces(properties, queueId)?.places) || [];
  const light = further.filter(({ name, ordinal }) => ordinal >= 0 && isLightQueue(name));
  return [
    { topic, queueId, offset: queueOffset, count: 1 },
    ...light.map(({ name, ordinal }) => ({ topic: name, queueId: 0, offset: ordinal, count: 1 })),
  ];
}

/** What the kept files have of one queue. */
export interface KeptQueue {
  readonly topic: string;
  readonly queueId: number;
  /** The offsets that have a message, as ascending ranges [from, to). */
  readonly runs: Array<[from: number, to: number]>;
  bytes: number;
}

/** Returns the kept messages of each queue that pass a test, by `queueKey`. */
export function keptQueues(
  store: StoreDirectory,
  isWanted: (place: QueuePlace, message: StoredMessage) => boolean = () => true,
  progress?: Progress,
): Map<string, KeptQueue> {
  const queues = new Map<string, KeptQueue>();
  for (const { message, places } of keptRecords(store, { progress })) {
    for (const place of places.filter((one) => isWanted(one, message))) {
      const { topic, queueId, offset, count } = place;
      const queue = queues.getOrInsertComputed(queueKey(place), () => ({ topic, queueId, runs: [], bytes: 0 }));
      const last = queue.runs.at(-1);
      // As in dispatch, a record is skipped if its queue has passed that offset.
      if (offset < (last?.[1] ?? 0)) continue;
      if (last?.[1] === offset) last[1] += count;
      else queue.runs.push([offset, offset + count]);
      queue.bytes += message.storeSize;
    }
  }
  return queues;
}

/** Counts the kept messages of a queue from an offset on. */
export function keptFrom(queue: KeptQueue | undefined, offset: number): number {
  return queue?.runs.reduce((sum, [from, to]) => sum + Math.max(0, to - Math.max(from, offset)), 0) ?? 0;
}

/** @throws GantryError CONFIG_UNSUPPORTED */
export function refuseKeptFiles({ log, root }: StoreDirectory): void {
  if (log.kept.files.length === 0) return;
  throw new GantryError('CONFIG_UNSUPPORTED', `${root} has kept files; run gantry store append-kept ${root} first`);
}

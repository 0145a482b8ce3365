// Gives the kept records the queue offsets of a plan (kept-plan.ts).

import { GantryError, viewOf } from '../common/index.ts';
import {
  CRC_PROPERTY_BYTES,
  CRC_PROPERTY_NAME,
  MAX_PROPERTIES_BYTES,
  PropertyName,
  propertiesText,
  RecordView,
  readRecord,
  Verify,
} from '../message/index.ts';
import { furtherPlaces, isLightQueue, mayGoFurther, minPlaceholderBytes, placeholderBytes } from '../store/index.ts';
import { type MovedRecord, movedRecord } from './convert-log.ts';
import type { KeptPlan } from './kept-plan.ts';
import { type KeptRecord, keptRecords, type QueuePlace, queueKey } from './kept-queues.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';

const { INNER_BASE, INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET } = PropertyName;

/** Yields what goes in front of the log. Each record is valid until the next one is read. */
export function* recordsInFront(store: StoreDirectory, plan: KeptPlan, progress?: Progress): Generator<MovedRecord> {
  /** For each queue, the old offset that it has passed, and its next new one. */
  const reached = new Map(Array.from(plan.queues, ([key, { first }]) => [key, { old: 0, next: first }]));
  for (const kept of keptRecords(store, { progress })) {
    const { cursor, message, places } = kept;
    const offsets = new Map<string, number>();
    for (const place of places) {
      const queue = reached.get(queueKey(place));
      if (queue === undefined || place.offset < queue.old || !plan.returns(place, message)) continue;
      offsets.set(place.topic, queue.next);
      queue.old = place.offset + place.count;
      queue.next += place.count;
    }
    const queueOffset = offsets.get(message.topic);
    if (queueOffset === undefined) continue;
    const record = movedRecord(cursor);
    yield { ...withProperties(record, kept, newProperties(kept, offsets)), queueOffset };
    const own = reached.get(queueKey(message))!;
    const gapEnd = plan.queues.get(queueKey(message))!.gaps.get(own.old) ?? 0;
    for (; own.old < gapEnd; own.old++) yield placeholderAfter(record, places[0]!, own.next++);
  }
}

/** Returns the open half messages, which go behind the log. */
export function openHalves(store: StoreDirectory, plan: KeptPlan): MovedRecord[] {
  const ends = new Map(store.queues.map((queue) => [queueKey(queue), queue.maxOffset]));
  const { time = 0 } = store.logEnd();
  const halves: MovedRecord[] = [];
  for (const { cursor, message } of keptRecords(store)) {
    if (!plan.isOpenHalf(message)) continue;
    const queueOffset = ends.get(queueKey(message)) ?? 0;
    ends.set(queueKey(message), queueOffset + 1);
    const record = movedRecord(cursor);
    const storeTimestamp = Math.max(time, message.storeTimestamp);
    halves.push({ ...record, bytes: Buffer.from(record.bytes), queueOffset, storeTimestamp });
  }
  return halves;
}

/** `offsets` has the record's new offset in each topic that it goes back to. */
function newProperties({ message, places }: KeptRecord, offsets: ReadonlyMap<string, number>): Map<string, string> {
  const properties = new Map(message.properties);
  if (properties.get(INNER_BASE) === String(places[0]!.offset)) {
    properties.set(INNER_BASE, String(offsets.get(message.topic)));
  }
  const further = furtherPlaces(properties, message.queueId)?.places ?? [];
  // A delayed message or a retry may name light queues without being in them.
  if (!mayGoFurther(message.topic) || further.every(({ ordinal }) => ordinal < 0)) return properties;
  const names = further.map(({ name }) => name).filter((name) => isLightQueue(name) && offsets.has(name));
  if (names.length === 0) for (const name of [INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET]) properties.delete(name);
  else {
    properties.set(INNER_MULTI_DISPATCH, names.join());
    properties.set(INNER_MULTI_QUEUE_OFFSET, names.map((name) => offsets.get(name)).join());
  }
  return properties;
}

function withProperties(
  record: MovedRecord,
  { cursor, message }: KeptRecord,
  properties: Map<string, string>,
): MovedRecord {
  if (propertiesText(properties) === propertiesText(message.properties)) return record;
  const { propertiesStart, propertiesEnd, totalSize } = cursor.record;
  if (record.hasCrc) properties.delete(CRC_PROPERTY_NAME);
  const crc = record.bytes.subarray(totalSize - (record.hasCrc ? CRC_PROPERTY_BYTES : 0));
  const start = totalSize - (propertiesEnd - propertiesStart);
  const bytes = Buffer.concat([record.bytes.subarray(0, start), Buffer.from(propertiesText(properties)), crc]);
  if (bytes.length - start > MAX_PROPERTIES_BYTES) {
    throw new GantryError(
      'MESSAGE',
      `the properties of the record at ${record.physicalOffset} have no room for its new offsets`,
    );
  }
  bytes.writeInt32BE(bytes.length, 0);
  bytes.writeInt16BE(bytes.length - start, start - 2);
  return { ...record, bytes };
}

function placeholderAfter(before: MovedRecord, { topic, queueId }: QueuePlace, queueOffset: number): MovedRecord {
  const { hasCrc, physicalOffset: start, storeTimestamp } = before;
  const lost = { topic, queueId, queueOffset, sysFlag: 0 };
  const size = minPlaceholderBytes(lost, hasCrc, true);
  const recordBytes = Buffer.from(placeholderBytes({ ...lost, start, size, storeTimestamp }, hasCrc));
  const record = new RecordView();
  readRecord(recordBytes, viewOf(recordBytes), 0, size, Verify.STRUCTURE, record);
  return movedRecord({ record, recordBytes });
}

// Encodes and decodes the rows of ConsumeQueues in RocksDB (docs/formats/consume-queue.md). The `min` and `max` rows of
// a queue are called its bounds. In the keys, `name` is i32 length | 1 | topic | 1.
//
//   family    key                                        value
//   default   name | queueId i32 | 1 | queueOffset i64   physicalOffset i64 | size i32 | tagsCode i64 | store time i64
//   offset    name | "min" or "max" | 1 | queueId        physicalOffset i64 | queueOffset i64 of the first or last unit
//   offset    CHECKPOINT_KEY                             i64: all records that end by this offset have their units

import { peekI64, viewOf, writeI64 } from '../../../common/index.ts';
import { CQ_UNIT_BYTES } from '../consume-queue/unit.ts';

export const UNIT_FAMILY = 'default';
export const BOUND_FAMILY = 'offset';
/** The value of a unit's row is the unit of a queue file, and then the store time. */
export const ROW_UNIT_BYTES: number = CQ_UNIT_BYTES + 8;
const BOUND_BYTES = 16;
/** The number of bytes of a bound's key, not counting the topic. */
const BOUND_KEY_BYTES = 14;
const TOPIC_AT = 5;
const CHECKPOINT_TOPIC = 'CHECKPOINT_TOPIC';

export interface BoundRow {
  topic: string;
  queueId: number;
  bound: 'min' | 'max';
  physicalOffset: number;
  queueOffset: number;
}

/** Returns the folder of the database. `isSeparate` is useSeparateStorePathForRocksdbCQ. */
export function queueDatabasePath(root: string, isSeparate: boolean): string {
  return `${root}/${isSeparate ? 'consumequeue_rocksdb' : 'consumequeue'}`;
}

/** Returns a key that holds the topic's name and has room for `more` bytes. All separators are in place. */
function keyOf(topic: string, more: number): Buffer {
  const length = Buffer.byteLength(topic);
  const key = Buffer.allocUnsafe(TOPIC_AT + length + 1 + more).fill(1);
  key.writeInt32BE(length);
  key.write(topic, TOPIC_AT);
  return key;
}

export function unitKey(topic: string, queueId: number, queueOffset: number): Buffer {
  const key = keyOf(topic, 13);
  key.writeInt32BE(queueId, key.length - 13);
  writeI64(viewOf(key), key.length - 8, queueOffset);
  return key;
}

/** Returns the keys of the units [from, to) of a queue. */
export function unitRange(
  topic: string,
  queueId: number,
  from = 0,
  to: number = Number.MAX_SAFE_INTEGER,
): { from: Buffer; to: Buffer } {
  return { from: unitKey(topic, queueId, from), to: unitKey(topic, queueId, to) };
}

export function queueOffsetOfKey(key: Buffer): number {
  return key.readInt32BE(key.length - 8) * 2 ** 32 + key.readUInt32BE(key.length - 4);
}

/**
 * RocketMQ stores the checkpoint as the `max` row of queue 0 of CHECKPOINT_TOPIC, although clients may send to a topic
 * of that name. Unlike RocketMQ, Gantry names the real `max` row of that queue `end`, so that it can't overwrite the
 * checkpoint.
 */
export function boundKey(topic: string, queueId: number, bound: BoundRow['bound']): Buffer {
  return keyNamed(topic, queueId, topic === CHECKPOINT_TOPIC && queueId === 0 && bound === 'max' ? 'end' : bound);
}

function keyNamed(topic: string, queueId: number, bound: string): Buffer {
  const key = keyOf(topic, 8);
  key.write(bound, key.length - 8);
  key.writeInt32BE(queueId, key.length - 4);
  return key;
}

export function boundValue(physicalOffset: number, queueOffset: number): Buffer {
  const value = Buffer.allocUnsafe(BOUND_BYTES);
  const view = viewOf(value);
  writeI64(view, 0, physicalOffset);
  writeI64(view, 8, queueOffset);
  return value;
}

/**
 * Reads a row of the family `offset`. Returns undefined for the checkpoint, and for any other row that is not a bound.
 */
export function parseBoundRow(key: Buffer, value: Buffer): BoundRow | undefined {
  const length = key.length - BOUND_KEY_BYTES;
  if (length <= 0 || value.length !== BOUND_BYTES || key.readInt32BE(0) !== length) return undefined;
  const bound = key.toString('latin1', key.length - 8, key.length - 5).replace('end', 'max');
  if (bound !== 'min' && bound !== 'max') return undefined;
  const view = viewOf(value);
  return {
    topic: key.toString('utf8', TOPIC_AT, TOPIC_AT + length),
    queueId: key.readInt32BE(key.length - 4),
    bound,
    physicalOffset: peekI64(view, 0),
    queueOffset: peekI64(view, 8),
  };
}

export const CHECKPOINT_KEY: Buffer = keyNamed(CHECKPOINT_TOPIC, 0, 'max');

export function checkpointValue(physicalEnd: number): Buffer {
  return boundValue(physicalEnd, 0).subarray(0, 8);
}

/** Returns the offset in the checkpoint row, or 0 if there is no such row. */
export function parseCheckpoint(value: Buffer | undefined): number {
  return value?.length === 8 ? peekI64(viewOf(value), 0) : 0;
}

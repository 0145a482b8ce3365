// One popped message that is not acknowledged yet, as a row of kvStore (RocksDB) (docs/formats/waiting-messages.md).
// RocketMQ calls this PopConsumerRecord.

import { attempt, viewOf, writeI64 } from '../../../../common/index.ts';
import type { PopCheckPoint } from '../../../../message/index.ts';

/**
 * The value of the RocksDB row that records one popped, unacknowledged message. The fields are declared in the order in
 * which they appear in the stored JSON.
 */
export interface PopRow {
  popTime: number;
  groupId: string;
  topicId: string;
  queueId: number;
  retryFlag: number;
  invisibleTime: number;
  offset: number;
  /** How often the broker has failed to store a retry of this message. */
  attemptTimes: number;
  attemptId: string | undefined;
  suspend: boolean;
  gantryLease?: true | undefined;
  gantryFailed?: true | undefined;
  gantryLastError?: string | undefined;
  gantryMembers?: true | undefined;
}

/**
 * Returns the smallest RocksDB key with this deadline. A negative deadline counts as 0, because its key would otherwise
 * sort last and the row would never be due.
 */
export function timeKey(dueMs: number): Buffer {
  const key = Buffer.allocUnsafe(8);
  writeI64(viewOf(key), 0, Math.min(Math.max(0, dueMs), Number.MAX_SAFE_INTEGER));
  return key;
}

export function timeOfKey(key: Buffer): number {
  return key.length < 8 ? 0 : Number(key.readBigUInt64BE());
}

/**
 * Returns a function that gives the RocksDB key for each offset of one pop. It reuses one buffer, so a key is valid
 * only until the next call.
 */
export function keysOf(dueMs: number, group: string, topic: string, queueId: number): (offset: number) => Buffer {
  const key = Buffer.concat([timeKey(dueMs), Buffer.from(`${group}@${topic}@qqqq@oooooooo`)]);
  const view = viewOf(key);
  view.setInt32(key.length - 13, queueId);
  return (offset) => {
    writeI64(view, key.length - 8, offset);
    return key;
  };
}

export function dueOf(row: PopRow): number {
  return row.popTime + row.invisibleTime;
}

/** Decodes the RocksDB row of a popped message. Returns undefined if the bytes are invalid. */
export function decodeRow(value: Buffer): PopRow | undefined {
  return attempt(() => {
    const row = JSON.parse(value.toString()) as PopRow;
    const counts = [row.popTime, row.queueId, row.offset, row.attemptTimes];
    if (!counts.every((count) => Number.isSafeInteger(count) && count >= 0)) return undefined;
    if (typeof row.groupId !== 'string' || typeof row.topicId !== 'string') return undefined;
    return Number.isInteger(row.invisibleTime) ? row : undefined;
  });
}

/** Builds the RocksDB row that records the pop of the message at a check point's start offset. */
export function rowOf(ck: PopCheckPoint, retryFlag: number, attemptId: string | undefined): PopRow {
  return {
    popTime: ck.popTime,
    groupId: ck.group,
    topicId: ck.topic,
    queueId: ck.queueId,
    retryFlag,
    invisibleTime: ck.invisibleTimeMs,
    offset: ck.startOffset,
    attemptTimes: 0,
    attemptId,
    suspend: ck.suspend,
    ...(ck.isLease && { gantryLease: true }),
    ...(ck.isFailed && { gantryFailed: true }),
    ...(ck.lastError !== undefined && { gantryLastError: ck.lastError }),
    ...(ck.namesMembers && { gantryMembers: true }),
  };
}

export function checkPointOf(row: PopRow, brokerName: string): PopCheckPoint {
  return {
    startOffset: row.offset,
    popTime: row.popTime,
    invisibleTimeMs: row.invisibleTime,
    bitMap: 0,
    num: 1,
    queueId: row.queueId,
    topic: row.topicId,
    group: row.groupId,
    reviveOffset: 0,
    offsetDiffs: [0],
    brokerName,
    rePutTimes: String(row.attemptTimes),
    // Rows that older versions have written lack `suspend`.
    suspend: row.suspend === true,
    ...(row.gantryLease === true && { isLease: true }),
    ...(row.gantryFailed === true && { isFailed: true }),
    ...(typeof row.gantryLastError === 'string' && { lastError: row.gantryLastError }),
    ...(row.gantryMembers === true && { namesMembers: true }),
  };
}

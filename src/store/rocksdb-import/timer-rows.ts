// Reads the family `timer` of `rocksdbstore/` (docs/formats/waiting-messages.md). The key of a row begins with its due
// time, whose first byte is 0. The key of a saved position is a word, so positions sort after all rows.

import { GantryError, type Logger, peekI64, viewOf, writeI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { type Database, isDamage, openDatabase } from '../../io/rocksdb/index.ts';
import { PropertyName, type StoredMessage } from '../../message/index.ts';
import { doneTime, readIdleTimer, TimerCheckpoint } from '../timer/index.ts';
import { holdsRows, ROWS_FOLDER } from './databases.ts';

const QUEUE_OFFSET = 'sys_topic_scan_offset_checkpoint';
const DONE_MS = 'timeline_checkpoint';
const END_OF_ROWS = Uint8Array.of(1);
/** The value of a row is the size of its record, an i32, and its physical offset. */
const VALUE_BYTES = 12;

interface RowProgress {
  /** The messages before this offset of the timer's queue are in the rows or in the wheel. */
  readonly queueOffset: number;
  /** The due time of the first undelivered row, or Infinity. */
  readonly firstDueMs: number;
}

/**
 * Makes the timer's next load read all waiting messages from its queue again, which puts those of the rows into the
 * wheel too. The import is one write of the checkpoint, and may be repeated as long as the timer has not run. Returns
 * whether a timer has used the database.
 * @throws GantryError CONFIG_UNSUPPORTED, STORE_FILE_SIZE, IO
 */
export async function importTimerRows(
  { fs, logger }: { fs: FileSystem; logger: Logger },
  root: string,
  logFileBytes: number,
): Promise<boolean> {
  const rows = await readProgress(fs, root).catch((error: unknown): RowProgress => {
    if (!isDamage(error)) throw error;
    logger.error(`${error.message}; the timed messages are taken from the log, by the progress of the timer wheel`);
    return { queueOffset: 0, firstDueMs: Infinity };
  });
  if (rows === undefined) return false;
  const checkpoint = new TimerCheckpoint(fs, root);
  checkpoint.load();
  const { log, readMs } = readIdleTimer(fs, root, logFileBytes);
  try {
    checkpoint.lastReadTimeMs = Math.min(doneTime(log, checkpoint.lastTimerLogFlushPos, readMs), rows.firstDueMs);
  } finally {
    log.close();
  }
  checkpoint.lastTimerQueueOffset = Math.max(checkpoint.lastTimerQueueOffset, rows.queueOffset);
  // The units must be in the order of the queue, so those of the wheel's own messages are made again too.
  checkpoint.lastTimerLogFlushPos = 0;
  checkpoint.masterTimerQueueOffset = 0;
  await checkpoint.flush();
  return true;
}

/** Returns undefined if no timer has used the database. */
async function readProgress(fs: FileSystem, root: string): Promise<RowProgress | undefined> {
  const database = open(fs, root);
  try {
    const queueOffset = readPosition(database, QUEUE_OFFSET);
    let firstDueMs = Infinity;
    const waiting = { from: keyOf(readPosition(database, DONE_MS) ?? 0), to: END_OF_ROWS };
    database.scanSync(database.family('timer'), waiting, (key) => {
      firstDueMs = numberIn(database, key, key.subarray(0, 8));
      return false;
    });
    return queueOffset === undefined && firstDueMs === Infinity
      ? undefined
      : { queueOffset: queueOffset ?? 0, firstDueMs };
  } finally {
    await database.close();
  }
}

export interface TimedInRows {
  /** Returns whether a row names the message, or a later copy of it. */
  has(message: StoredMessage): boolean;
  close(): Promise<void>;
}

/**
 * Tells an offline tool which messages wait in rows. It must leave those out of the wheel, or a Java broker would
 * deliver them twice. Returns undefined if the store has no rows.
 * @throws GantryError CONFIG_UNSUPPORTED, STORE_DAMAGED, IO
 */
export function openTimedInRows(fs: FileSystem, root: string): TimedInRows | undefined {
  if (!holdsRows(fs, root)) return undefined;
  const database = open(fs, root);
  return {
    has({ properties, messageId, physicalOffset }) {
      const key = keyOf(Number(properties.get(PropertyName.TIMER_OUT_MS)), messageId);
      const value = database.getSync(database.family('timer'), key);
      return value?.length === VALUE_BYTES && peekI64(viewOf(value), 4) >= physicalOffset;
    },
    close: () => database.close(),
  };
}

function open(fs: FileSystem, root: string): Database {
  const path = `${root}/${ROWS_FOLDER}`;
  const neededBy = `reading the timed messages in ${path}`;
  return openDatabase({ fs }, path, { families: { default: {}, timer: {} }, neededBy, readOnly: true });
}

function keyOf(dueMs: number, id = ''): Buffer {
  const key = Buffer.concat([Buffer.alloc(8), Buffer.from(id)]);
  writeI64(viewOf(key), 0, dueMs);
  return key;
}

function readPosition(database: Database, name: string): number | undefined {
  const key = Buffer.from(name);
  const value = database.getSync(database.family('timer'), key);
  return value && numberIn(database, key, value);
}

/** `bytes` is an i64 in the row with that key. @throws GantryError STORE_DAMAGED */
function numberIn({ path }: Database, key: Buffer, bytes: Buffer): number {
  const number = bytes.length === 8 ? peekI64(viewOf(bytes), 0) : -1;
  if (Number.isSafeInteger(number) && number >= 0) return number;
  throw new GantryError('STORE_DAMAGED', `${path}: the row ${key.toString('hex')} of the family timer is invalid`);
}

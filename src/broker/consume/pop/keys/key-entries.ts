// The saved form of a KeyQueue (docs/formats/config-files.md). All keys are packed into one text, so that saving and
// copying create no object for each.

import { GantryError, type JsonObject, type PrettyBean } from '../../../../common/index.ts';
import { readInteger, readList } from '../../../base/json-fields.ts';
import { KeyQueue } from './key-queue.ts';
import { MAX_COUNT } from './key-table.ts';
import { type KeyName, KeyState, MAX_NAME_BYTES } from './open-key.ts';
import { PackedRows } from './packed-rows.ts';

/** The different last errors of a queue are saved up to this many characters. Further ones stay in memory only. */
const MAX_ERROR_CHARS = 256 * 1024;
const ID = /^(.+)@([^@]+)@(\d+)$/s;

/** The numbers that are saved of a key. Its name follows them. */
const Field = { OFFSET: 0, SPAN: 1, POP_TIME: 2, DUE_MS: 3, NAME_BYTES: 4, COUNT: 5, STATE: 6, ATTEMPTS: 7, ERROR: 8 };
const FIELDS = Object.keys(Field).length;
/** Its buffer is kept from one entry to the next. */
const writer = new PackedRows(FIELDS, Buffer.alloc(0));

export function entryOf({ keys, markOffset, markStoreMs, scanned }: KeyQueue): PrettyBean {
  const errors = new Map<string | undefined, number>();
  let errorChars = 0;
  for (const error of keys.lastError.values()) {
    if (errors.has(error) || errorChars >= MAX_ERROR_CHARS) continue;
    errors.set(error, errors.size + 1);
    errorChars += error.length;
  }
  const { row } = writer;
  writer.rewind();
  for (let key = keys.after(0); key !== 0; key = keys.after(key)) {
    row[Field.OFFSET] = keys.offset[key]!;
    row[Field.SPAN] = keys.last[key]! - keys.offset[key]!;
    row[Field.POP_TIME] = keys.popTime[key]!;
    row[Field.DUE_MS] = Math.ceil(keys.dueMs[key]!);
    row[Field.NAME_BYTES] = keys.names.lengthOf(key);
    row[Field.COUNT] = keys.count[key]!;
    row[Field.STATE] = keys.state[key]!;
    row[Field.ATTEMPTS] = keys.attempts[key]!;
    row[Field.ERROR] = errors.get(keys.lastError.get(key)) ?? 0;
    writer.write(MAX_NAME_BYTES);
    writer.at = keys.names.copy(key, writer.bytes, writer.at);
  }
  const packed = writer.bytes.toString('base64', 0, writer.at);
  return { errors: Array.from(errors.keys(), String), keys: packed, markOffset, markStoreMs, open: keys.size, scanned };
}

/** @throws GantryError CONFIG_FILE */
export function readEntry(id: string, json: JsonObject, seed: number): KeyQueue {
  const invalid = (what: string): GantryError => new GantryError('CONFIG_FILE', `the entry ${id} has ${what}`);
  const names = ID.exec(id);
  const packed = json['keys'];
  if (names === null) throw invalid('a name that is not TOPIC@GROUP@QUEUE');
  if (typeof packed !== 'string') throw invalid('no packed keys');
  const queue = new KeyQueue(names[1]!, names[2]!, Number(names[3]), readInteger(json, 'scanned') ?? 0, seed);
  queue.markOffset = readInteger(json, 'markOffset') ?? 0;
  queue.markStoreMs = readInteger(json, 'markStoreMs') ?? 0;
  queue.isVerified = false;
  const errors = readList(json, 'errors')?.map(String) ?? [];
  const open = readInteger(json, 'open') ?? -1;
  const reader = new PackedRows(FIELDS, Buffer.from(packed, 'base64'));
  const name = { bytes: reader.bytes, start: 0, end: 0 };
  for (; reader.at < reader.bytes.length; reader.at = name.end) {
    const isRead = reader.read();
    name.start = reader.at;
    name.end = reader.at + reader.row[Field.NAME_BYTES]!;
    if (!isRead || !isValid(queue, name, reader.row)) throw invalid(`an invalid key at index ${queue.keys.size}`);
    restore(queue, name, reader.row, errors, open);
  }
  // The messages of a missing key would count as finished.
  if (queue.keys.size !== open) throw invalid('another number of keys than it states');
  return queue;
}

function isValid(queue: KeyQueue, name: KeyName, row: Float64Array): boolean {
  if (queue.isFull || name.end > name.bytes.length || row[Field.NAME_BYTES]! > MAX_NAME_BYTES) return false;
  if (row[Field.COUNT]! < 1 || row[Field.COUNT]! > MAX_COUNT || row[Field.STATE]! > KeyState.FAILED) return false;
  return row[Field.OFFSET]! + row[Field.SPAN]! < queue.scanned && queue.keys.names.find(name) === undefined;
}

function restore(queue: KeyQueue, name: KeyName, row: Float64Array, errors: readonly string[], open: number): void {
  const { keys } = queue;
  const key = keys.add(name, row[Field.OFFSET]!, open - keys.size - 1);
  keys.last[key] = row[Field.OFFSET]! + row[Field.SPAN]!;
  keys.count[key] = row[Field.COUNT]!;
  keys.state[key] = row[Field.STATE]!;
  keys.attempts[key] = row[Field.ATTEMPTS]!;
  keys.dueMs[key] = row[Field.DUE_MS]!;
  keys.setPopTime(key, row[Field.POP_TIME]!);
  const error = row[Field.ERROR] === 0 ? undefined : errors[row[Field.ERROR]! - 1];
  if (error !== undefined) keys.lastError.set(key, error);
  queue.restored(key);
}

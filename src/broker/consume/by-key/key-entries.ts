// Encodes and decodes the saved form of a KeyQueue (docs/formats/config-files.md). All sharding keys of the queue are
// packed into one base64 string.

import { GantryError, type JsonObject, type PrettyBean } from '../../../common/index.ts';
import { PackedRows } from '../../../store/tables/index.ts';
import { readInteger, readList } from '../../base/json-fields.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { MAX_NAME_BYTES } from '../popped/key-names.ts';
import { MessageState } from '../popped/open-message.ts';
import type { QueueKey } from './key-queue.ts';
import { type KeyQueue, MAX_OPEN_KEYS } from './key-queue.ts';
import { OpenKey } from './open-key.ts';

/**
 * The distinct error texts of a queue's sharding keys are saved up to this many characters in total. Further texts stay
 * in memory only.
 */
const MAX_ERROR_CHARS = 256 * 1024;
const MAX_COUNT = 0xffff_ffff;
const ID = /^(.+)@([^@]+)@(\d+)$/s;

/** The numeric fields that are saved for each sharding key, in their order. The key's name follows them. */
const Field = { OFFSET: 0, SPAN: 1, POP_TIME: 2, DUE_MS: 3, NAME_BYTES: 4, COUNT: 5, STATE: 6, ATTEMPTS: 7, ERROR: 8 };
const FIELDS = Object.keys(Field).length;
/** The saved states of all queues are encoded with this one writer, so that its buffer is reused. */
const writer = new PackedRows(FIELDS, Buffer.alloc(0));

/**
 * Returns a queue's entry in config/gantryKeyOrders.json, whose key is TOPIC@GROUP@QUEUE_ID. `scanned` is the next
 * offset to look at. `markOffset` and `markStoreMs` identify the last scanned message. `keys` has the open keys, `open`
 * their number, and `errors` their different last errors. An entry is dropped if its mark differs from the log, or the
 * group's offset is before all its keys.
 */
export function entryOf({ namesMembers, newNamesFrom, markOffset, markStoreMs, open, scanned }: KeyQueue): PrettyBean {
  const errors = new Map<string | undefined, number>();
  let errorChars = 0;
  const { row } = writer;
  writer.rewind();
  for (const key of open.items) {
    if (key.lastError !== undefined && !errors.has(key.lastError) && errorChars < MAX_ERROR_CHARS) {
      errors.set(key.lastError, errors.size + 1);
      errorChars += key.lastError.length;
    }
    row[Field.OFFSET] = key.offset;
    row[Field.SPAN] = key.last - key.offset;
    row[Field.POP_TIME] = key.popTime;
    row[Field.DUE_MS] = Math.max(0, Math.min(Math.ceil(key.dueMs), Number.MAX_SAFE_INTEGER));
    row[Field.NAME_BYTES] = Buffer.byteLength(key.name);
    row[Field.COUNT] = Math.min(key.count, MAX_COUNT);
    row[Field.STATE] = key.state;
    row[Field.ATTEMPTS] = key.attempts;
    row[Field.ERROR] = errors.get(key.lastError) ?? 0;
    writer.write(MAX_NAME_BYTES);
    writer.at += writer.bytes.write(key.name, writer.at);
  }
  // Release 0.6 does not know the newer properties that can hold a sharding key. After a rollback it would not find the
  // messages of such keys, and would skip them. A negative store time makes that release discard the queue's saved
  // state instead.
  const signedMs = newNamesFrom === undefined ? markStoreMs : -markStoreMs;
  return {
    errors: Array.from(errors.keys(), String),
    newNamesFrom,
    keys: writer.bytes.toString('base64', 0, writer.at),
    markOffset,
    markStoreMs: namesMembers ? undefined : signedMs,
    // After a rollback, release 0.9 would skip the messages inside batch records. Saving the time under another name
    // than `markStoreMs` makes that release discard the queue's saved state instead.
    memberStoreMs: namesMembers ? signedMs : undefined,
    open: open.size,
    scanned,
  };
}

/**
 * Parses the id, TOPIC@GROUP@QUEUE, under which a queue's state is saved.
 * @throws GantryError CONFIG_FILE if the id is invalid
 */
export function queueOfEntry(id: string): GroupQueue {
  const names = ID.exec(id);
  if (names === null) throw invalid(id, 'a name that is not TOPIC@GROUP@QUEUE');
  return { topic: names[1]!, group: names[2]!, queueId: Number(names[3]) };
}

/**
 * Loads the saved state of a queue's sharding keys into an empty KeyQueue.
 * @throws GantryError CONFIG_FILE, after which the caller must remove the queue
 */
export function readEntry(queue: KeyQueue, json: JsonObject): void {
  const packed = json['keys'];
  if (typeof packed !== 'string') throw invalid(queue.id, 'no packed keys');
  const memberStoreMs = readInteger(json, 'memberStoreMs');
  const markStoreMs = memberStoreMs ?? readInteger(json, 'markStoreMs') ?? 0;
  queue.namesMembers = memberStoreMs !== undefined;
  queue.scanned = readInteger(json, 'scanned') ?? 0;
  queue.markOffset = readInteger(json, 'markOffset') ?? 0;
  queue.newNamesFrom = markStoreMs < 0 ? readInteger(json, 'newNamesFrom') : undefined;
  queue.markStoreMs = queue.newNamesFrom === undefined ? markStoreMs : -markStoreMs;
  queue.isVerified = false;
  const errors = [undefined, ...(readList(json, 'errors')?.map(String) ?? [])];
  const reader = new PackedRows(FIELDS, Buffer.from(packed, 'base64'));
  while (reader.at < reader.bytes.length) {
    const key = readKey(queue, reader, errors);
    if (key === undefined) throw invalid(queue.id, `an invalid key at index ${queue.open.size}`);
    queue.restore(key);
  }
  // An incomplete list of sharding keys is rejected, because the messages of a missing key would count as finished.
  if (queue.open.size !== readInteger(json, 'open')) throw invalid(queue.id, 'another number of keys than it states');
}

function readKey(queue: KeyQueue, reader: PackedRows, errors: ReadonlyArray<string | undefined>): QueueKey | undefined {
  const { bytes, row } = reader;
  if (!reader.read() || queue.open.size >= MAX_OPEN_KEYS) return undefined;
  const start = reader.at;
  reader.at += row[Field.NAME_BYTES]!;
  const key = new OpenKey(queue, bytes.toString('utf8', start, reader.at), row[Field.OFFSET]!);
  key.last += row[Field.SPAN]!;
  key.count = row[Field.COUNT]!;
  key.state = row[Field.STATE] as MessageState;
  key.attempts = row[Field.ATTEMPTS]!;
  key.dueMs = row[Field.DUE_MS]!;
  key.popTime = row[Field.POP_TIME]!;
  key.lastError = errors[row[Field.ERROR]!];
  if (reader.at > bytes.length || Buffer.byteLength(key.name) > MAX_NAME_BYTES || queue.find(key.name)) {
    return undefined;
  }
  return key.count >= 1 && key.state <= MessageState.FAILED && key.last < queue.scanned ? key : undefined;
}

function invalid(id: string, what: string): GantryError {
  return new GantryError('CONFIG_FILE', `the entry ${id} has ${what}`);
}

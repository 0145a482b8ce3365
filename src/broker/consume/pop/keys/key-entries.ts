// The saved form of a KeyQueue (docs/formats/config-files.md).

import { GantryError, type JsonObject, type PrettyBean } from '../../../../common/index.ts';
import { readInteger, readList } from '../../../base/json-fields.ts';
import { KeyQueue } from './key-queue.ts';
import { type KeyState, OpenKey } from './open-key.ts';

/** The different last errors of a queue are saved up to this many characters. Further ones stay in memory only. */
const MAX_ERROR_CHARS = 256 * 1024;
const ID = /^(.+)@([^@]+)@(\d+)$/s;
const ROW = /^(\d+) (\d+) (\d+) ([0-4]) (\d+) (\d+) (\d+) (-1|\d+) (.*)$/s;

export function entryOf(queue: KeyQueue): PrettyBean {
  const errors = new Map<string, number>();
  const keys: string[] = [];
  let errorChars = 0;
  for (const { attempts, count, dueMs, last, lastError, name, offset, popTime, state } of queue.keys.values()) {
    if (lastError !== undefined && !errors.has(lastError) && errorChars < MAX_ERROR_CHARS) {
      errors.set(lastError, errors.size);
      errorChars += lastError.length;
    }
    const error = lastError === undefined ? -1 : (errors.get(lastError) ?? -1);
    keys.push([offset, last, count, state, attempts, popTime, Math.ceil(dueMs), error, name].join(' '));
  }
  const { markOffset, markStoreMs, scanned } = queue;
  return { errors: [...errors.keys()], keys, markOffset, markStoreMs, scanned };
}

/** @throws GantryError CONFIG_FILE */
export function readEntry(id: string, json: JsonObject): KeyQueue {
  const invalid = (what: string): GantryError => new GantryError('CONFIG_FILE', `the entry ${id} has ${what}`);
  const names = ID.exec(id);
  const rows = readList(json, 'keys');
  if (names === null) throw invalid('a name that is not TOPIC@GROUP@QUEUE');
  if (rows === undefined) throw invalid('no keys');
  const queue = new KeyQueue(names[1]!, names[2]!, Number(names[3]), readInteger(json, 'scanned') ?? 0);
  queue.markOffset = readInteger(json, 'markOffset') ?? 0;
  queue.markStoreMs = readInteger(json, 'markStoreMs') ?? 0;
  queue.isVerified = false;
  const errors = readList(json, 'errors')?.map(String) ?? [];
  for (const row of rows) {
    const key = readKey(String(row), errors);
    if (key === undefined || key.offset > key.last || key.last >= queue.scanned || queue.keys.has(key.name))
      throw invalid(`the invalid key "${String(row).slice(0, 200)}"`);
    queue.add(key);
  }
  return queue;
}

function readKey(row: string, errors: readonly string[]): OpenKey | undefined {
  const [, offset, last, count, state, attempts, popTime, dueMs, error, name] = ROW.exec(row) ?? [];
  if (name === undefined) return undefined;
  const key = new OpenKey(name, Number(offset));
  key.last = Number(last);
  key.count = Number(count);
  key.state = Number(state) as KeyState;
  key.attempts = Number(attempts);
  key.popTime = Number(popTime);
  key.dueMs = Number(dueMs);
  key.lastError = errors[Number(error)];
  return key;
}

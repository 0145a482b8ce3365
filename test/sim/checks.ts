// Checks a store that has just been opened, one that runs, and one that was closed.

import assert from 'node:assert/strict';
import { type MemoryFileSystem, readWhole } from '../../src/io/index.ts';
import { GetMessageStatus, type MessageStore, type MessageStoreConfig } from '../../src/store/index.ts';
import { dispatched, drain, INDEX_SLOTS, openStore, pull, query, ROOT } from './engine.ts';
import { indexHashes, type Model, sameMessage, tagsCode } from './model.ts';
import { readSide, wholeSides } from './queue-layouts.ts';
import { logFiles, readConsumeQueue, readIndex, readLog, segmentNames } from './store-files.ts';
import type { StoreHost } from './store-host.ts';

const LOG = `${ROOT}/commitlog`;

/**
 * Checks after a start that the disk matches the model, and the store's API matches the disk. Without `withRecords` no
 * message is read, so all caches stay empty.
 */
export async function checkStarted(
  world: StoreHost,
  store: MessageStore,
  model: Model,
  promisedTo: number,
  withRecords = true,
): Promise<void> {
  const found = readLog(world.fs, LOG);
  const last = found.records.at(-1);
  const end = last === undefined ? found.start : last.position + last.size;
  const { wrote } = store.watermarks;
  // An empty log may begin at any file.
  const empty = last === undefined && wrote % model.fileSize === 0;
  assert.ok(
    empty || wrote === end || wrote === found.end,
    `the log ends at ${end} (with a filler ${found.end}), the store says ${wrote}`,
  );
  model.recovered(found, promisedTo, wrote);
  checkCutIsDead(world.fs, wrote);
  await dispatched(world, store);
  model.settleDeletion((topic, queueId) => store.maxOffsetInQueue(topic, queueId));
  await checkQueues(world, store, model, withRecords);
  checkMarks(store);
}

/** Checks that the files hold nothing but zeros behind the log's end. */
export function checkCutIsDead(fs: MemoryFileSystem, end: number): void {
  for (const [name, path] of logFiles(fs, LOG)) {
    const bytes = readWhole(fs, path)!;
    for (let at = Math.max(0, end - Number(name)); at < bytes.length; at++) {
      assert.ok(bytes[at] === 0, `the log ends at ${end}, and byte ${at} of ${name} behind it is ${bytes[at]}`);
    }
  }
}

/** Checks I4, and that there is no queue that the model does not know. */
export function checkMarks(store: MessageStore): void {
  const { wrote, committed, flushed, confirmed, dispatched: reached } = store.watermarks;
  assert.ok(flushed <= committed && committed <= wrote, `flushed ${flushed}, committed ${committed}, wrote ${wrote}`);
  assert.ok(
    reached <= confirmed && confirmed <= wrote,
    `dispatched ${reached}, confirmed ${confirmed}, wrote ${wrote}`,
  );
}

/**
 * Checks that each queue of a running store begins with its first message that the log still has, as far as it is
 * dispatched.
 */
export function checkMinimums(store: MessageStore, model: Model): void {
  for (const [key, entries] of model.queues()) {
    const { topic, queueId } = entries[0]!;
    const expected = Math.min(model.firstOf(entries), store.maxOffsetInQueue(topic, queueId));
    assert.equal(store.minOffsetInQueue(topic, queueId), expected, `minimum of ${key}`);
  }
}

/**
 * Reads every queue through the store's API, and expects each message once, in order and unchanged (I1, I2). Everything
 * must be dispatched.
 */
export async function checkQueues(
  world: StoreHost,
  store: MessageStore,
  model: Model,
  withRecords = true,
): Promise<void> {
  for (const { topic, queueId } of store.queues()) {
    const expected = model.queue(topic, queueId).length;
    assert.equal(store.maxOffsetInQueue(topic, queueId), expected, `maximum of ${topic}/${queueId}`);
  }
  for (const [key, entries] of model.queues()) {
    const { topic, queueId } = entries[0]!;
    const first = model.firstOf(entries);
    assert.equal(store.minOffsetInQueue(topic, queueId), first, `minimum of ${key}`);
    assert.equal(store.maxOffsetInQueue(topic, queueId), entries.length, `maximum of ${key}`);
    assert.equal(store.maxOffsetInQueue(topic, queueId, false), entries.length, `next offset of ${key}`);
    if (!withRecords) continue;
    const records = await drain(world, store, topic, queueId);
    assert.equal(records.length, entries.length - first, `messages in ${key}`);
    for (let i = first; i < entries.length; i++) sameMessage(entries[i]!, records[i - first]!);
    if (first > 0) {
      const before = await pull(world, store, topic, queueId, world.random.int(first));
      assert.equal(before.status, GetMessageStatus.OFFSET_TOO_SMALL, `a pull before the beginning of ${key}`);
      assert.equal(before.nextBeginOffset, first, `a pull before the beginning of ${key} leads to it`);
    }
    const behind = await pull(world, store, topic, queueId, entries.length);
    assert.equal(behind.status, GetMessageStatus.OFFSET_OVERFLOW_ONE, `a pull at the end of ${key}`);
  }
}

/** Looks up keys through the store's API. A key must give its messages, each once, and nothing else. */
export async function checkKeys(world: StoreHost, store: MessageStore, model: Model): Promise<void> {
  const wanted = new Map<string, number[]>();
  const torn = new Set<number>();
  for (const entry of model.live()) {
    if (entry.torn) {
      torn.add(entry.position);
      continue;
    }
    for (const key of new Set([entry.uniqueKey, ...entry.keys])) {
      if (key === '') continue;
      const name = `${entry.topic}\n${key}`;
      const ids = wanted.get(name);
      if (ids === undefined) wanted.set(name, [entry.position]);
      else ids.push(entry.position);
    }
  }
  let budget = 40;
  for (const [name, positions] of wanted) {
    if (positions.length > 32 || (positions.length === 1 && world.random.int(4) > 0)) continue;
    if (budget-- === 0) break;
    const [topic, key] = name.split('\n') as [string, string];
    const found = (await query(world, store, topic, key))
      .map((record) => record.position)
      .filter((position) => !torn.has(position))
      .sort((a, b) => a - b);
    const kept = positions.filter((position) => position >= model.deletedBelow(topic));
    assert.deepEqual(found, kept, `messages with key ${key} of ${topic}`);
  }
}

/**
 * Checks after a clean stop that the queues say exactly what the log says. With `withIndex`, the whole index is checked
 * too.
 */
export function checkClosedFiles(fs: MemoryFileSystem, model: Model, withIndex: boolean): void {
  assert.equal(fs.stat(`${ROOT}/abort`), undefined, 'abort is gone after a clean stop');
  const found = readLog(fs, LOG);
  assert.equal(found.records.length, model.live().length, 'records in the log');
  for (const side of wholeSides(fs)) checkSide(fs, model, side);
  if (!withIndex) return;
  const live = model.live();
  const torn = new Set(live.filter((entry) => entry.torn).map((entry) => entry.position));
  const expected = live
    .filter((entry) => !entry.torn)
    .flatMap((entry) => indexHashes(entry).map((hash) => `${hash}@${entry.position}`));
  const actual = readIndex(fs, `${ROOT}/index`, INDEX_SLOTS)
    .filter(({ position }) => position >= model.start && !torn.has(position))
    .map(({ hash, position }) => `${hash}@${position}`);
  assert.deepEqual(actual, expected, 'entries of the index files');
}

function checkSide(fs: MemoryFileSystem, model: Model, side: string): void {
  for (const [key, entries] of model.queues()) {
    const units = readSide(fs, side, key);
    const first = model.firstOf(entries);
    // Units before the queue's beginning may be there still: expired ones, or fillers.
    const before = units.findIndex((unit) => unit.queueOffset >= first);
    for (const unit of before < 0 ? units : units.slice(0, before)) assert.ok(unit.position < Math.max(1, model.start));
    const readable = before < 0 ? [] : units.slice(before);
    assert.equal(readable.length, entries.length - first, `units of ${key}`);
    for (let i = 0; i < readable.length; i++) {
      const entry = entries[first + i]!;
      assert.deepEqual(
        readable[i],
        { queueOffset: first + i, position: entry.position, size: entry.size, tagsCode: tagsCode(entry) },
        `unit ${first + i} of ${key}`,
      );
    }
  }
  for (const topic of side === 'default' ? fs.list(`${ROOT}/consumequeue`) : []) {
    if (!fs.stat(`${ROOT}/consumequeue/${topic}`)!.isDirectory) continue;
    for (const queueId of fs.list(`${ROOT}/consumequeue/${topic}`)) {
      const folder = `${ROOT}/consumequeue/${topic}/${queueId}`;
      const last = readConsumeQueue(fs, folder).at(-1);
      // A queue whose messages have all expired may be left with a file without units, which begins at its end.
      const end = last === undefined ? Number(fs.list(folder).sort()[0] ?? 0) / 20 : last.queueOffset + 1;
      assert.equal(end, model.queue(topic, Number(queueId)).length, `end of ${topic}/${queueId}`);
    }
  }
}

/** Checks on a copy of a closed store that a start rebuilds the derived files, byte for byte. */
export async function checkRebuild(world: StoreHost, model: Model, config: MessageStoreConfig): Promise<void> {
  const copy = world.copyDisk();
  copy.removeTree(`${ROOT}/consumequeue`);
  copy.removeTree(`${ROOT}/index`);
  const store = await openStore(world, config, { fs: copy });
  await dispatched(world, store);
  await checkQueues(world, store, model);
  await checkKeys(world, store, model);
  await world.settle(store.close(), 'the rebuilt store closes');
  checkClosedFiles(copy, model, true);
  if (![world.fs, copy].every((fs) => wholeSides(fs).includes('default'))) return;
  for (const [key, entries] of model.queues()) {
    // With no message left the file that ends at the queue's end is as right as the one that begins there.
    if (model.firstOf(entries) === entries.length) continue;
    const folder = `${ROOT}/consumequeue/${key}`;
    // A crash may leave an empty file that begins at the queue's end.
    const names = segmentNames(world.fs, folder).filter((name) => Number(name) / 20 !== entries.length);
    const rebuilt = segmentNames(copy, folder);
    assert.deepEqual(rebuilt, names.slice(-rebuilt.length), `files of ${key}`);
    if (model.start === 0) assert.equal(rebuilt.length, names.length, `files of ${key}`);
  }
}

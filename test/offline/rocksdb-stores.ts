// Java's RocksDB stores on the memory disk, and what must stay the same when a store is moved or mended.

import assert from 'node:assert/strict';
import { CollectingLogger, FakeClock, parseJson, toJson } from '../../src/common/index.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { type HexRows, loadRows } from '../../src/io/rocksdb/rows.test.support.ts';
import { inspectStore, StoreDirectory } from '../../src/offline/index.ts';
import { MessageStore } from '../../src/store/index.ts';
import { TABLE_NAMES } from '../../src/store/tables/index.ts';
import { type Golden, ROOT } from './stores.ts';

/** The manifest's rows take the place of each database. */
export async function simulated(
  source: Golden,
  fs: MemoryFileSystem = new MemoryFileSystem(),
): Promise<StoreDirectory> {
  const store = source.open(fs);
  const { rocksdbAfterJavaShutdown = {} } = source.manifest as { rocksdbAfterJavaShutdown?: Record<string, HexRows> };
  for (const [name, rows] of Object.entries(rocksdbAfterJavaShutdown)) {
    const folder = `${ROOT}/${name}`;
    for (const file of fs.list(folder)) if (!fs.stat(`${folder}/${file}`)!.isDirectory) fs.remove(`${folder}/${file}`);
    if (Object.values(rows).flat().length === 0) continue;
    await loadRows(fs, '/rows', rows);
    for (const file of fs.list('/rows')) fs.rename(`/rows/${file}`, `${folder}/${file}`);
  }
  fs.settle();
  return store.reread();
}

export function cloneOf({ writableFs, root, given }: StoreDirectory): StoreDirectory {
  return new StoreDirectory((writableFs as MemoryFileSystem).clone(), root, given);
}

export function rangesOf(
  queues: ReadonlyArray<{ topic: string; queueId: number; minOffset: number; maxOffset: number }>,
): string[] {
  return queues
    .filter(({ maxOffset }) => maxOffset > 0)
    .map(({ topic, queueId, minOffset, maxOffset }) => `${topic} ${queueId} ${minOffset} ${maxOffset}`)
    .sort();
}

/** Minimum and maximum of each queue, and the entries of the three tables. */
export function contentOf(given: StoreDirectory): { queues: string[]; tables: unknown } {
  const store = given.reread();
  const tables = TABLE_NAMES.map((name) => store.tables.entries(name));
  return { queues: rangesOf(inspectStore(store).queues), tables: parseJson(toJson(tables)) };
}

/** A start with these settings must find the queues that the tools see. Returns its complaints. */
export async function assertStarts(store: StoreDirectory, settings: object): Promise<string[]> {
  const { queues } = contentOf(store);
  const logger = new CollectingLogger();
  // The first two are settings of the broker, of which a store would warn.
  const { configManagerVersion, useSingleRocksDBForAllConfigs, ...ofStore } = { ...store.given, ...settings };
  const config = { ...ofStore, storePathRootDir: store.root };
  const open = await MessageStore.open(config, { fs: store.writableFs, logger, clock: new FakeClock() });
  const found = rangesOf(
    [...open.queues()].map(({ topic, queueId }) => ({
      topic,
      queueId,
      minOffset: open.minOffsetInQueue(topic, queueId),
      maxOffset: open.maxOffsetInQueue(topic, queueId),
    })),
  );
  await open.close();
  assert.deepEqual(found, queues);
  return [...logger.texts('warn'), ...logger.texts('error')];
}

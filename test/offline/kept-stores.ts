// Makes stores whose oldest files have left the log, and whose chosen messages are in kept files.

import { DAY_MS, FakeClock, silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { type FileSystem, MemoryFileSystem, makeDirectoryDurably, readWhole, writeWhole } from '../../src/io/index.ts';
import { propertiesText } from '../../src/message/index.ts';
import { type Selection, StoreDirectory } from '../../src/offline/index.ts';
import { MessageStore, type MessageStoreConfig, PutResult } from '../../src/store/index.ts';
import { putRequest } from '../../src/store/write/put/put-request.test.support.ts';
import { flip, messagesOf, ROOT } from './stores.ts';

export const SIZES: Partial<MessageStoreConfig> = {
  mappedFileSizeCommitLog: 1 << 18,
  mappedFileSizeConsumeQueue: 2000,
  mapperFileSizeBatchConsumeQueue: 4600,
  maxHashSlotNum: 100,
  maxIndexNum: 4000,
  enableLmq: true,
  enableMultiDispatch: true,
};

export type Put = (topic: string, body: string, properties?: Record<string, string>, sysFlag?: number) => void;

export interface Recipe {
  /** Stores the old messages. Those whose body begins with a minus are not needed. */
  old(put: Put, clock: FakeClock): void;
  /** Changes the store after the move. */
  later?(put: Put, store: MessageStore): unknown;
  /** The number of files that leave the log. */
  files?: number;
  settings?: Partial<MessageStoreConfig>;
  /** The content of files in `config/`, by their names. */
  tables?: Record<string, object>;
}

export async function keptStore({
  old,
  later,
  files = 12,
  settings,
  tables = {},
}: Recipe): Promise<StoreDirectory & { disk: MemoryFileSystem }> {
  const clock = new FakeClock();
  const fs = new MemoryFileSystem({ clock });
  const config = { ...SIZES, deleteCommitLogFilesInterval: 0, deleteFileBatchMax: 100, ...settings };
  const deps = { fs, clock, logger: silentLogger, isBatchTopic: (topic: string) => topic === 'batches' };
  const store = await MessageStore.open({ ...config, storePathRootDir: ROOT }, deps);
  const needed = new Map<string, number[]>();
  const put: Put = (topic, body, properties = {}, sysFlag = 0) => {
    const text = Buffer.from(propertiesText(new Map(Object.entries(properties))));
    const result = new PutResult();
    store.put(
      Object.assign(putRequest(topic, body), { properties: text, propertiesEnd: text.length, sysFlag }),
      result,
    );
    if (result.wroteBytes === 0) throw new Error(result.reason);
    if (!body.startsWith('-')) needed.getOrInsert(topic, []).push(result.queueOffset);
    clock.jump(1000);
  };
  old(put, clock);
  const end = files * config.mappedFileSizeCommitLog!;
  while (store.watermarks.wrote < end) {
    put('clicks', '-'.repeat(60_000));
    await store.whenDispatched(store.watermarks.wrote);
  }
  store.retention.readers = {
    hasUnread: () => true,
    unreadIn: () => (range) => (needed.get(range.topic) ?? []).filter((at) => range.from <= at && at < range.to).length,
    mayKeepAside: () => true,
    held() {},
  };
  // Retention takes up to half of the files for kept records only on a short disk.
  fs.reportedUsedFraction = 0.87;
  clock.jump(4 * DAY_MS);
  store.retention.request();
  await until(() => store.watermarks.minimum === end, { step: () => clock.advance(100) });
  fs.reportedUsedFraction = 0.1;
  await later?.(put, store);
  await store.close();
  makeDirectoryDurably(fs, `${ROOT}/config`);
  for (const [name, json] of Object.entries(tables))
    writeWhole(fs, `${ROOT}/config/${name}`, JSON.stringify(json), true);
  return Object.assign(new StoreDirectory(fs, ROOT, { ...config, mappedFileSizeTimerLog: 52_000 }, clock), {
    disk: fs,
  });
}

/** Returns OFFSET:BODY for each message. */
export function listed(store: StoreDirectory, wanted: Selection): string[] {
  return messagesOf(store, wanted).map(({ body, queueOffset }) => `${queueOffset}:${Buffer.from(body)}`);
}

/** Corrupts the kept record that has this text. Returns its file. */
export function flipKept({ log, writableFs: fs }: StoreDirectory, text: string): string {
  const { path } = log.kept.files[0]!;
  flip(fs, path, Buffer.from(readWhole(fs, path)!).indexOf(text));
  return path;
}

export function copyTree(from: FileSystem, path: string, to: FileSystem, target: string): void {
  if (!from.stat(path)?.isDirectory) return writeWhole(to, target, readWhole(from, path)!, false);
  makeDirectoryDurably(to, target);
  for (const name of from.list(path)) copyTree(from, `${path}/${name}`, to, `${target}/${name}`);
}

/** Three messages are kept, with gaps between and behind them, and one more is in the log. */
export const ORDERS: Recipe = {
  old(put) {
    for (const body of ['first', 'second', '-', '-', 'third', '-']) put('orders', body, { KEYS: `all key-${body}` });
  },
  later: (put) => put('orders', 'new', { KEYS: 'all' }),
};

// Finds out the settings that a store was written with. Most of them show in its files, so the tools usually need no
// configuration file.

import { BROKER_SETTINGS, defaultsOf, STORE_SETTINGS } from '../common/config/index.ts';
import { GantryError } from '../common/index.ts';
import { defaultStoreConfig, isLightQueue, type MessageStoreConfig } from '../store/index.ts';
import { layoutOf } from '../store/tables/index.ts';
import type { StoreDirectory } from './store-directory.ts';
import {
  commonSize,
  FileBytes,
  guessIndexSizes,
  guessPrecision,
  listIndexFiles,
  type QueueKind,
  STORE_TYPES,
  type TimerSettings,
} from './verify/index.ts';

export type StoreSettings = MessageStoreConfig &
  TimerSettings & { configManagerVersion: string; useSingleRocksDBForAllConfigs: boolean };

export function defaultSettings(root: string): StoreSettings {
  const { timerPrecisionMs, timerRollWindowSlot, mappedFileSizeTimerLog } = defaultsOf(
    STORE_SETTINGS,
    'broker',
    'store',
  );
  const { configManagerVersion, useSingleRocksDBForAllConfigs } = defaultsOf(BROKER_SETTINGS, 'broker');
  const timer = { timerPrecisionMs, timerRollWindowSlot, mappedFileSizeTimerLog };
  return { ...defaultStoreConfig(root), ...timer, configManagerVersion, useSingleRocksDBForAllConfigs };
}

/** Each setting is what the user has stated, or else what the files show, or else RocketMQ's default. */
export function settingsOf(store: StoreDirectory): StoreSettings {
  const kinds = queueKindsOf(store);
  const ofKinds = { storeType: STORE_TYPES[kinds[0]!], rocksdbCQDoubleWriteEnable: kinds.length > 1 };
  const { fs, root, given, marks } = store;
  const { lastReadTimeMs, lastTimerLogFlushPos } = marks.timer;
  const timerPrecisionMs = given.timerPrecisionMs ?? guessPrecision(fs, root, lastReadTimeMs, lastTimerLogFlushPos > 0);
  const ofWheel = timerPrecisionMs === undefined ? {} : { timerPrecisionMs };
  return { ...defaultSettings(root), ...ofWheel, ...knownSettings(store), ...ofKinds, storePathRootDir: root };
}

/**
 * A broker refuses files whose size differs from its settings. If neither the user nor the files give a size, the
 * default is assumed, but only if the log's files have their default size. @throws GantryError CONFIG_VALUE otherwise.
 */
export function requireSettings(store: StoreDirectory, keys: ReadonlyArray<keyof StoreSettings>): void {
  if (store.log.fileBytes === defaultSettings('').mappedFileSizeCommitLog) return;
  const known = knownSettings(store);
  const unknown = keys.filter((key) => known[key] === undefined);
  if (unknown.length === 0) return;
  throw new GantryError(
    'CONFIG_VALUE',
    `the files of ${store.root} do not tell ${unknown.join(' and ')}; name the broker's configuration file with -c`,
  );
}

export function indexSizesOf({ fs, root, given }: StoreDirectory): Partial<StoreSettings> {
  if (given.maxHashSlotNum !== undefined || given.maxIndexNum !== undefined) {
    const { maxHashSlotNum, maxIndexNum } = { ...defaultSettings(root), ...given };
    return { maxHashSlotNum, maxIndexNum };
  }
  const files = listIndexFiles(fs, root);
  const size = commonSize(files.map((file) => file.size));
  return files.map((file) => (file.size === size ? guessIndexSizes(fs, file) : undefined)).find(Boolean) ?? {};
}

export function knownSettings(store: StoreDirectory): Partial<StoreSettings> {
  const { fs, root, queues, log, savedQueues } = store;
  const inFiles = savedQueues.main === 'file' ? queues : [...queues, ...savedQueues.ofKind('file')];
  const sizeOf = (folders: ReadonlyArray<Pick<FileBytes, 'files'>>, multipleOf: number): number | undefined =>
    believable(
      folders.flatMap(({ files }) => files.map(({ size }) => size)),
      multipleOf,
    );
  const ofKind = (isBatch: boolean): Array<Pick<FileBytes, 'files'>> =>
    inFiles.filter((queue) => queue.isBatch === isBatch).map(({ bytes }) => bytes);
  const ext = store.extFolders;
  const found = {
    mappedFileSizeCommitLog: log.files.length > 1 ? log.fileBytes : believable([log.fileBytes], 1024 ** 2),
    mappedFileSizeConsumeQueue: sizeOf(ofKind(false), 1000),
    mapperFileSizeBatchConsumeQueue: sizeOf(ofKind(true), 460),
    mappedFileSizeConsumeQueueExt: sizeOf(ext, 1024 ** 2),
    mappedFileSizeTimerLog: sizeOf([new FileBytes(fs, `${root}/timerlog`, 1, 0)], 1024 ** 2),
    enableConsumeQueueExt: ext.length > 0,
    enableMultiDispatch:
      queues.some(({ topic }) => isLightQueue(topic)) || fs.stat(`${root}/config/lmqConsumerOffset.json`) !== undefined,
  };
  const defined = Object.entries(found).filter(([, value]) => value !== undefined);
  const place = savedQueues.databasePath && {
    useSeparateStorePathForRocksdbCQ: savedQueues.databasePath !== `${root}/consumequeue`,
  };
  return { ...Object.fromEntries(defined), ...indexSizesOf(store), ...store.given, ...place };
}

/**
 * Returns where a rebuild puts the queues: in files, in RocksDB, or in both. That is where the store has them now,
 * unless settings or tables ask for another place. A copy that the broker no longer writes is not rebuilt.
 */
export function queueKindsOf({ savedQueues, given, tables }: StoreDirectory): readonly QueueKind[] {
  const kinds = savedQueues.kinds.filter((kind) => !savedQueues.isLeftover(kind));
  const isRocksDb = ['v1', 'single'].includes(
    given.storeType === undefined ? tables.layout : layoutOf({ storeType: given.storeType }),
  );
  const wanted: QueueKind[] = isRocksDb
    ? ['rocksdb']
    : given.rocksdbCQDoubleWriteEnable
      ? ['file', 'rocksdb']
      : ['file'];
  const isStated = given.storeType !== undefined || isRocksDb;
  return kinds.length === 0 || (isStated && wanted.includes(savedQueues.main)) ? wanted : kinds;
}

/** A single file may have been truncated, so its size is trusted only if it is a round number. */
function believable(sizes: readonly number[], multipleOf: number): number | undefined {
  const size = commonSize(sizes);
  if (size === undefined) return undefined;
  return sizes.indexOf(size) !== sizes.lastIndexOf(size) || size % multipleOf === 0 ? size : undefined;
}

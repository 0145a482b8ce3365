// The settings that a store was written with. Most of them show in its files, so the tools need no configuration.

import { GantryError } from '../common/index.ts';
import {
  commonSize,
  defaultStoreConfig,
  FileBytes,
  guessIndexSizes,
  isLightQueue,
  listIndexFiles,
  type MessageStoreConfig,
  type TimerSettings,
} from '../store/index.ts';
import type { StoreDirectory } from './store-directory.ts';

export type StoreSettings = MessageStoreConfig & TimerSettings;

export function defaultSettings(root: string): StoreSettings {
  return {
    ...defaultStoreConfig(root),
    timerPrecisionMs: 1000,
    timerRollWindowSlot: 172_800,
    mappedFileSizeTimerLog: 104_857_600,
  };
}

/** What the user has stated, else what the files show, else RocketMQ's default. */
export function settingsOf(store: StoreDirectory): StoreSettings {
  return { ...defaultSettings(store.root), ...knownSettings(store), storePathRootDir: store.root };
}

/**
 * A broker refuses files of another size than it is set to. A size that nothing tells is taken to be the default only
 * if the log's files have their default size. @throws GantryError CONFIG_VALUE otherwise.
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
  const { fs, root, queues, log } = store;
  const sizeOf = (folders: readonly FileBytes[], multipleOf: number): number | undefined =>
    believable(
      folders.flatMap(({ files }) => files.map(({ size }) => size)),
      multipleOf,
    );
  const ofKind = (isBatch: boolean): FileBytes[] =>
    queues.filter((queue) => queue.isBatch === isBatch).map(({ bytes }) => bytes);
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
  return { ...Object.fromEntries(defined), ...indexSizesOf(store), ...store.given };
}

/** A single file may have been cut, so its size counts only if it is a round number. */
function believable(sizes: readonly number[], multipleOf: number): number | undefined {
  const size = commonSize(sizes);
  if (size === undefined) return undefined;
  return sizes.indexOf(size) !== sizes.lastIndexOf(size) || size % multipleOf === 0 ? size : undefined;
}

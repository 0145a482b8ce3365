// Helpers for all store commands: they open the store that the command line names, take its lock, and show progress.

import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { bytesText } from '../../common/index.ts';
import { lockStore, nodeFileSystem } from '../../io/index.ts';
import { defaultSettings, StoreDirectory, type StoreSettings, type Progress as Update } from '../../offline/index.ts';
import { furtherStores } from '../../server/container/layout.ts';
import { resolvedFolderSettings, resolveFolders } from '../../server/log-folders.ts';
import { CommandFailure, Progress, safeText } from '../../server/terminal/index.ts';
import { allFolders } from '../../store/index.ts';

const NUMBERS = ['maxHashSlotNum', 'maxIndexNum', 'timerPrecisionMs'] as const;

export interface StoreOptions extends Partial<Record<(typeof NUMBERS)[number], string>> {
  configFile?: string;
  storePathCommitLog?: string;
  readOnlyCommitLogStorePaths?: string;
  messageDelayLevel?: string;
  json?: boolean;
}

/** @throws CommandFailure if the directory is not a store. */
export async function openStore(directory: string, options: StoreOptions): Promise<StoreDirectory> {
  const store = await openDirectory(directory, options);
  if (!store.looksLikeStore) {
    throw new CommandFailure(`${directory} is no store: it has no commitlog and no checkpoint`);
  }
  return store;
}

export async function openDirectory(directory: string, options: StoreOptions): Promise<StoreDirectory> {
  const given = await givenSettings(directory, options);
  sayWhatIsLeftOut(directory);
  const { mappedFileSizeCommitLog: stated, ...others } = given;
  const store = new StoreDirectory(nodeFileSystem, directory, others);
  if (
    options.storePathCommitLog !== undefined &&
    store.log.headBytes > 0 &&
    store.log.folder !== given.storePathCommitLog
  ) {
    throw new CommandFailure(
      `${directory} has a DLedger log; in place of --storePathCommitLog, name the broker's configuration with -c, or link the older log as ${directory}/commitlog`,
    );
  }
  if (stated === undefined) return store;
  // With another broker's configuration, every file would look damaged to a repair.
  const { files, fileBytes } = store.log;
  if (files.length > 1 ? fileBytes !== stated : files.length === 1 && fileBytes >= 2 * stated) {
    throw new CommandFailure(
      `${options.configFile} is for log files of ${stated} bytes, and those of ${directory} have ${fileBytes}`,
    );
  }
  return store.reread(given);
}

/**
 * `gantry start` may keep other brokers' stores inside the first one's. This warns that the command covers only the
 * first.
 */
function sayWhatIsLeftOut(directory: string): void {
  const others = existsSync(`${directory}/gantry/layout.json`) ? furtherStores(directory) : [];
  if (others.length === 0) return;
  const text = `this covers one broker; repeat it for the other stores in this folder: ${others.join(', ')}`;
  process.stderr.write(`gantry: ${safeText(text)}\n`);
}

export async function givenSettings(directory: string, options: StoreOptions): Promise<Partial<StoreSettings>> {
  const { configFile, messageDelayLevel } = options;
  const given = configFile === undefined ? {} : await settingsInFile(directory, configFile);
  for (const name of NUMBERS) {
    const text = options[name];
    if (text === undefined) continue;
    const least = name === 'maxIndexNum' ? 2 : 1;
    if (!/^\d{1,9}$/.test(text) || Number(text) < least) {
      throw new CommandFailure(`--${name} ${text} is no number from ${least} to 999999999`);
    }
    given[name] = Number(text);
  }
  for (const name of ['storePathCommitLog', 'readOnlyCommitLogStorePaths'] as const) {
    if (options[name] !== undefined) given[name] = resolveFolders(options[name]);
  }
  if (messageDelayLevel !== undefined) given.messageDelayLevel = messageDelayLevel;
  return given;
}

async function settingsInFile(directory: string, configFile: string): Promise<Partial<StoreSettings>> {
  const { brokerSettings } = await import('../../server/server-settings.ts');
  const all = brokerSettings({ configFile, logLevel: 'warn' }, {}).fill(defaultSettings(directory));
  const { storePathRootDir, storePathCommitLog, storePathDLedgerCommitLog, readOnlyCommitLogStorePaths, ...settings } =
    all;
  // The directory may be a copy, and the file's paths then lead to the original's log.
  if (realPath(storePathRootDir ?? '') !== realPath(directory)) return settings;
  const folders = resolvedFolderSettings((key) => all[key]);
  const isUsual = storePathCommitLog && realPath(storePathCommitLog) === realPath(`${directory}/commitlog`);
  if (isUsual && !readOnlyCommitLogStorePaths) folders.storePathCommitLog = null;
  return { ...settings, ...folders };
}

/** If `writes` is true, `work` runs under the store's lock, and gets the store as it is after the lock was taken. */
export async function withLock<T>(
  store: StoreDirectory,
  writes: boolean,
  work: (store: StoreDirectory) => T,
): Promise<Awaited<T>> {
  if (!writes) return await work(store);
  const lock = lockStore(store.root);
  try {
    return await work(store.reread());
  } finally {
    lock.release(true);
  }
}

export async function withProgress<T>(label: string, work: (progress: Update) => T): Promise<Awaited<T>> {
  const bar = new Progress(label, bytesText);
  try {
    return await work((done, total) => bar.update(done, total));
  } finally {
    bar.end();
  }
}

/** A command that only reads a store must not write its output inside that store. */
export function requireOutside({ root, log }: StoreDirectory, path: string): void {
  if ([root, ...allFolders(log.folders)].some((folder) => `${realPath(path)}/`.startsWith(`${realPath(folder)}/`))) {
    throw new CommandFailure(`${path} lies inside the store; choose another place`);
  }
}

export function requireEmpty(path: string): void {
  if (existsSync(path) && readdirSync(path).length > 0) {
    throw new CommandFailure(`${path} is not empty; choose a new folder`);
  }
}

/** Resolves symbolic links, even in a path whose last parts do not exist yet. */
function realPath(path: string): string {
  const full = resolve(path);
  return existsSync(full) ? realpathSync(full) : join(realPath(dirname(full)), basename(full));
}

// Finds out whether a broker would start on a store, by running the start itself on a disk that refuses every change.
// Whatever can refuse a start comes before its first change (store/recovery/startup/start.ts), so the rehearsal ends there.

import { type BrokerConfig, defaultBrokerConfig, openBrokerStore, withDefaults } from '../../broker/index.ts';
import { errorText, GantryError } from '../../common/index.ts';
import { type FileHandle, type FileSystem, nodeFileSystem } from '../../io/index.ts';
import { type StoreDirectory, settingsOf } from '../../offline/index.ts';
import { allFolders } from '../../store/index.ts';
import type { Remark } from '../findings.ts';

const NAME_SETTINGS = "Name the broker's configuration with -c.";
/** Without the broker's settings, only these refusals can't be due to a wrong guess. */
const CERTAIN: readonly string[] = ['STORE_DAMAGED', 'CONFIG_FILE'];

/** @param hasSettings Whether the store was opened with the broker's configuration file. */
export async function rehearseStart(store: StoreDirectory, hasSettings: boolean): Promise<Remark[]> {
  const { log } = store;
  const isPlain = log.headBytes === 0 && allFolders(log.folders).join() === `${store.root}/commitlog`;
  const hasFolders = store.given.storePathCommitLog != null || store.given.enableDLegerCommitLog === true;
  if (!isPlain && !hasFolders)
    return [untried('the CommitLog does not have the default format and location', NAME_SETTINGS)];
  let isChecked = false;
  let firstChange = '';
  const fs = unchangeable(nodeFileSystem, (path) => {
    firstChange ||= path;
    throw new GantryError('IO', `${path} is not changed by a check`);
  });
  try {
    const sizes = hasSettings || log.files.length === 0 ? {} : { mappedFileSizeCommitLog: log.fileBytes };
    const settings = { ...settingsOf(store), ...sizes };
    const config: BrokerConfig = { ...defaultBrokerConfig(), ...settings };
    const onChecked = (): void => {
      isChecked = true;
    };
    const deps = { ...withDefaults({ fs }), onChecked, recoverySaveMs: Number.POSITIVE_INFINITY };
    await (await openBrokerStore(settings, config, deps)).store.close();
    return [];
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    if (firstChange !== '') {
      const advice = '"gantry store verify" checks the whole store without starting a broker.';
      return isChecked
        ? []
        : [untried(`this check is read-only, and a start would first open or change ${firstChange}`, advice)];
    }
    if (!hasSettings && !CERTAIN.includes(error.code)) return [untried(errorText(error), NAME_SETTINGS)];
    const repair = store.isReplicated && error.code === 'STORE_DAMAGED' ? ', unless a replica can repair it' : '';
    const text = `A broker would refuse to start on this store${repair}: ${errorText(error)}.`;
    return [{ id: 'start-refused', severity: 'error', text, advice: '"gantry store verify" checks everything.' }];
  }
}

function untried(why: string, advice: string): Remark {
  return {
    id: 'start-not-tried',
    severity: 'note',
    text: `It is unknown whether a broker can start on this store: ${why}.`,
    advice,
  };
}

/** Returns a view of a disk that calls `refuse` in place of each change. It opens no database, and maps no file. */
function unchangeable(real: FileSystem, refuse: (path: string) => never): FileSystem {
  const nothing = (): void => {};
  const open = (path: string): FileHandle => {
    const file = real.open(path, 'read');
    return {
      path,
      get fd() {
        return file.fd;
      },
      readSync: (...range) => file.readSync(...range),
      read: (...range) => file.read(...range),
      readCached: (...range) => file.readCached(...range),
      refusesCachedReads: () => file.refusesCachedReads(),
      readNoMore: () => file.readNoMore(),
      size: () => file.size(),
      isReplaced: () => file.isReplaced(),
      close: () => file.close(),
      syncSync: nothing,
      sync: (done) => queueMicrotask(() => done(undefined)),
      writeSync: () => refuse(path),
      write: () => refuse(path),
      truncateSync: () => refuse(path),
    };
  };
  return {
    open: (path, mode) => (mode === 'create' ? refuse(path) : open(path)),
    stat: (path) => real.stat(path),
    list: (path) => real.list(path),
    bootId: () => real.bootId(),
    openLimit: () => real.openLimit(),
    usedFraction: (path) => real.usedFraction(path),
    partitionBytes: (path) => real.partitionBytes(path),
    nameRules: (folder) => real.nameRules(folder, false),
    refusesCachedReads: (path) => real.refusesCachedReads(path),
    openCopyLane: () => undefined,
    openReadThread: () => undefined,
    makeDirectory: (path) => (real.stat(path)?.isDirectory ? undefined : refuse(path)),
    remove: (path) => (real.stat(path) === undefined ? undefined : refuse(path)),
    removeTree: (path) => (real.stat(path) === undefined ? undefined : refuse(path)),
    removeLater: refuse,
    rename: refuse,
    setPermissions: nothing,
    createSized: refuse,
    syncDirectory: nothing,
    syncDirectoryLater: (_, done) => queueMicrotask(() => done(undefined)),
    openSyncLane: () => refuse('the log'),
    openDatabase: (_, path) => refuse(path),
  };
}

// Finds out where the log of a store is kept. A DLedger log has folders of its own, and may continue a plain log.

import { GantryError, type Logger } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { type FolderList, folderListOf, surveyFolders } from '../../log/disks/index.ts';
import { loadSegments, type SegmentFile } from '../../log/segment/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';

export function ledgerFolderOf(config: MessageStoreConfig): string {
  return `${config.storePathRootDir}/dledger-${config.dLegerSelfId}`;
}

/** @throws GantryError CONFIG_VALUE. */
export function logFoldersOf(config: MessageStoreConfig): FolderList {
  return folderListOf(
    config.storePathRootDir,
    config,
    config.enableDLegerCommitLog ? ledgerFolderOf(config) : undefined,
  );
}

/**
 * Returns all files of the log, oldest first.
 * @throws GantryError CONFIG_VALUE, STORE_DAMAGED if a folder is missing, or as `loadSegments`.
 */
export function loadLogFiles(fs: FileSystem, config: MessageStoreConfig, logger: Logger): SegmentFile[] {
  refuseForeignLedger(fs, config);
  const size = config.mappedFileSizeCommitLog;
  const list = logFoldersOf(config);
  const { missing, warnings } = surveyFolders(fs, config.storePathRootDir, list, size);
  if (missing !== undefined) throw new GantryError('STORE_DAMAGED', `${missing.folder} ${missing.reason}`);
  for (const warning of warnings) logger.warn(warning);
  const load = (paths: readonly string[]) =>
    loadSegments({ fs, paths, size, setting: 'mappedFileSizeCommitLog', checkpointer: false, logger });
  const plain = load(list.older);
  const entries = load([...list.writable, ...list.readOnly]);
  const last = plain.at(-1);
  const first = entries[0];
  if (last !== undefined && first !== undefined && last.end !== first.base) {
    throw new GantryError(
      'STORE_DAMAGED',
      `${first.path} does not continue the plain log, which ends with ${last.path}`,
    );
  }
  return [...plain, ...entries];
}

/**
 * Refuses a start whose settings would ignore a DLedger log in the store. RocketMQ instead starts without that log, and
 * removes the queues that point into it.
 */
function refuseForeignLedger(fs: FileSystem, config: MessageStoreConfig): void {
  const root = config.storePathRootDir;
  for (const name of fs.list(root)) {
    const id = /^dledger-(.+)$/.exec(name)?.[1];
    if (id === undefined || (config.enableDLegerCommitLog && id === config.dLegerSelfId)) continue;
    if (!fs.stat(`${root}/${name}`)?.isDirectory || fs.list(`${root}/${name}`).length === 0) continue;
    throw new GantryError(
      'CONFIG_VALUE',
      `${root}/${name} holds a DLedger log: set enableDLegerCommitLog=true and dLegerSelfId=${id}, or use gantry store convert`,
    );
  }
}

// Finds out where the log of a store lies. A DLedger log has a folder of its own, and may continue a plain log.

import { GantryError, type Logger } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { loadSegments, type SegmentFile } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';

export function ledgerFolderOf(config: MessageStoreConfig): string {
  return `${config.storePathRootDir}/dledger-${config.dLegerSelfId}`;
}

/** Returns the folder in which new files of the log are made. */
export function logFolderOf(config: MessageStoreConfig): string {
  if (!config.enableDLegerCommitLog) return plainFolderOf(config);
  return config.storePathDLedgerCommitLog || `${ledgerFolderOf(config)}/data`;
}

/** Returns all files of the log, oldest first. @throws GantryError CONFIG_VALUE, or as `loadSegments`. */
export function loadLogFiles(fs: FileSystem, config: MessageStoreConfig, logger: Logger): SegmentFile[] {
  refuseForeignLedger(fs, config);
  const size = config.mappedFileSizeCommitLog;
  const load = (path: string) =>
    loadSegments({ fs, path, size, setting: 'mappedFileSizeCommitLog', derived: false, logger });
  const plain = load(plainFolderOf(config));
  if (!config.enableDLegerCommitLog) return plain;
  const entries = load(logFolderOf(config));
  const [last, first] = [plain.at(-1), entries[0]];
  if (last !== undefined && first !== undefined && last.end !== first.base) {
    throw new GantryError(
      'STORE_DAMAGED',
      `${first.path} does not continue the plain log, which ends with ${last.path}`,
    );
  }
  return [...plain, ...entries];
}

function plainFolderOf(config: MessageStoreConfig): string {
  return config.storePathCommitLog ?? `${config.storePathRootDir}/commitlog`;
}

/**
 * Refuses a start that would leave a DLedger log unread. RocketMQ instead starts without that log, and removes the
 * queues that point into it.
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

// Only the owner and the group may read the messages of a new store. The modes of its folders see to that, so the
// files keep the modes that the umask gives them. An existing store is never changed.
//
// Gantry removes other users' access from the store's directory and the log's folders, and never widens a mode. If the
// directory holds other files or belongs to someone else, as a Kubernetes volume does, the directory keeps its mode.
// Gantry then protects the log and the folders `compaction`, `config` and `gantry` inside it instead.

import type { StandingFinding } from '../../../common/index.ts';
import { type FileSystem, isOpenToOthers, makeDirectoryDurably, makePrivateDirectory } from '../../../io/index.ts';

export interface PrivacySettings {
  readonly storePathRootDir: string;
  readonly gantryStoreReadableByOthers?: boolean | undefined;
}

/** Besides the log, these folders of a store hold messages, or the users who may read them. */
const PRIVATE_FOLDERS = ['compaction', 'config', 'gantry'];

/** Creates a store's directory. One that is not empty keeps its mode: it is an existing store, or serves others too. */
export function makeStoreDirectory(fs: FileSystem, settings: PrivacySettings): void {
  const root = settings.storePathRootDir;
  const isEmpty = fs.list(root).every((name) => name === 'lost+found');
  (isEmpty && !settings.gantryStoreReadableByOthers ? makePrivateDirectory : makeDirectoryDurably)(fs, root);
}

/**
 * Protects the folders of a new store. The log may lie outside the store's directory, and that directory may have
 * stayed open, as a volume that belongs to root does.
 */
export function protectNewStore(fs: FileSystem, settings: PrivacySettings, logFolders: readonly string[]): void {
  if (settings.gantryStoreReadableByOthers) return;
  const root = settings.storePathRootDir;
  const inner = isOpenToOthers(fs, root) ? PRIVATE_FOLDERS.map((name) => `${root}/${name}`) : [];
  for (const folder of [...logFolders, ...inner]) makePrivateDirectory(fs, folder);
}

/** Returns a note if other users can reach the messages, and the settings don't say that they may. */
export function privacyFindings(
  fs: FileSystem,
  settings: PrivacySettings,
  logFolders: readonly string[],
): StandingFinding[] {
  const root = settings.storePathRootDir;
  const open = settings.gantryStoreReadableByOthers ? [] : logFolders.filter((folder) => isOpenToOthers(fs, folder));
  if (open.length === 0) return [];
  const outermost = new Set(open.map((folder) => (folder.startsWith(`${root}/`) ? root : folder)));
  const text = `Every user of this machine can read the messages in ${open.join(', ')}.`;
  const advice = `Run chmod o= ${[...outermost].join(' ')}. If it is intended, set gantryStoreReadableByOthers=true.`;
  return [{ id: 'store-readable-by-others', severity: 'note', text, advice }];
}

// Manages the directories of the store: their lock and permissions, and the choice of a disk for each new file of the
// log.

export {
  allFolders,
  type FolderList,
  type FolderSettings,
  folderListOf,
  folderToWrite,
  hasSeveralFolders,
} from './folder-list.ts';
export { folderNotePath, readFolderNote } from './folder-note.ts';
export { type FolderUsage, usageOfFolders } from './folder-usage.ts';
export { lockForWriting, type ReleaseStore } from './lock-store.ts';
export { LogFolders } from './log-folders.ts';
export { surveyFolders } from './missing-folder.ts';
export { makeStoreDirectory, privacyFindings, protectNewStore } from './privacy.ts';

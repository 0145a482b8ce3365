export { syncFile, syncFolder, writeAt } from './async-file.ts';
export type { Disk, MemoryDisk, MemoryDiskOptions } from './disk.ts';
export type { FileMapper, Mapping } from './file-mapper.ts';
export type {
  CopyLane,
  DiskDependencies,
  Done,
  DoneBytes,
  FileHandle,
  FileStat,
  FileSystem,
  ReadThread,
  SyncLane,
} from './file-system.ts';
export { gather, gatherCached, gatheredBytes } from './gather.ts';
export { withHomeFolder } from './home-path.ts';
export { isNoSpace } from './io-error.ts';
export { findSaved, loadSaved } from './json-file.ts';
export { lockStore } from './lock/store-lock.ts';
export type { FaultRule, Hold, InjectedFault, Operation } from './memory-faults.ts';
export { MemoryFileSystem } from './memory-file-system.ts';
export { ANY_NAME, foldName, holdsAnyName, type NameRules, nameFault, whyForbidden } from './name-rules.ts';
export { makeDirectory, makeDirectorySync } from './node-directory.ts';
export { nodeFileSystem } from './node-file-system.ts';
export { renameFile } from './node-rename.ts';
export { copyPermissions, isOpenToOthers, makePrivateDirectory } from './permissions.ts';
export { isAlive, parentOf, startMark } from './process-identity.ts';
export { factsOf } from './processes.ts';
export { StateFile } from './state-file.ts';
export { syncDescriptor } from './sync-descriptor.ts';
export {
  makeDirectoryDurably,
  overwriteDurably,
  readWhole,
  removeDurably,
  replaceWhole,
  saveDurably,
  withFile,
  withFileAsync,
  writeWhole,
} from './whole-file.ts';

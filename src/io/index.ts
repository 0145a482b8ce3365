export type { FileMapper, Mapping } from './file-mapper.ts';
export type { Done, DoneBytes, FileHandle, FileStat, FileSystem, SyncLane } from './file-system.ts';
export { withHomeFolder } from './home-path.ts';
export { findSaved, type Loaded, loadSaved } from './json-file.ts';
export type { FaultRule, Hold, InjectedFault, Operation } from './memory-faults.ts';
export { MemoryFileSystem } from './memory-file-system.ts';
export { ANY_NAME, foldName, holdsAnyName, type NameRules, nameFault, whyForbidden } from './name-rules.ts';
export { nodeFileSystem } from './node-file-system.ts';
export { makeDirectoryDurably, readWhole, saveDurably, writeWhole } from './whole-file.ts';

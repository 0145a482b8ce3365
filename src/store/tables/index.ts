// Stores the broker's tables of topics, groups and offsets, as JSON files, and imports them from RocksDB.
//
// This folder also classifies each file of the store as primary (it cannot be rebuilt), derived (it can be rebuilt) or
// local (it describes only this replica).

export { writeTable } from './files.ts';
export { type FoundTable, importable, readTable } from './find.ts';
export { importTables, leaveLightFile, V2_ADVICE } from './import.ts';
export {
  BROADCAST_SUFFIX,
  databasesIn,
  ENTRY_FIELDS,
  groupAt,
  IMPORTED,
  layoutOf,
  layoutsIn,
  PLACES,
  TABLE_NAMES,
  type TableLayout,
  type TableName,
  type TableSettings,
  tableFileName,
  tablePaths,
  usesLightFile,
  versionOf,
} from './layouts.ts';
export { PackedRows } from './packed-rows.ts';
export {
  awaitedTopicOf,
  type Bound,
  boundsIn,
  originOfTarget,
  PURGES_FILE,
  PurgedMessages,
} from './purged-messages.ts';
export { markedEnds, SavedPurges } from './saved-purges.ts';
export { QUEUE_ENDS, STORE_FILES, storeFileOf } from './store-files.ts';
export { entriesOf, type ListedQueue, topicEntries } from './topic-entries.ts';

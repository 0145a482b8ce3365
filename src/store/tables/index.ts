// Stores the broker's tables of topics, groups and offsets, as JSON files or in RocksDB.
//
// This folder also classifies each file of the store as primary (it cannot be rebuilt), derived (it can be rebuilt) or
// local (it describes only this replica).

export { readCopy, writeTable } from './copies.ts';
export {
  BROADCAST_SUFFIX,
  ENTRY_FIELDS,
  groupAt,
  layoutOf,
  layoutsIn,
  TABLE_LAYOUTS,
  TABLE_NAMES,
  type TableLayout,
  type TableName,
  tableFileName,
  tablePaths,
  versionOf,
} from './layouts.ts';
export { type FoundTable, importable, PLACES, readTable } from './move.ts';
export { type OpenTable, OpenTables } from './open-tables.ts';
export {
  awaitedTopicOf,
  type Bound,
  boundsIn,
  originOfTarget,
  PURGES_FILE,
  PurgedMessages,
} from './purged-messages.ts';
export { encodeRow, QUEUE_ENDS, ROWS, STORE_FILES, storeFileOf } from './store-files.ts';
export type { TableRows } from './table-rows.ts';
export { entriesOf, type ListedQueue, topicEntries } from './topic-entries.ts';

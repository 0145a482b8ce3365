// `gantry/store` offers the storage engine, and the checks that read a stopped store.

import '../deprecated/store-members.ts';

export type { Damage, Fault, StoreReport } from '../offline/verify/index.ts';
export { verifyStore } from '../offline/verify-directory.ts';
export { type Appended, type NewMessage, type ReadOptions, Store, type StoreMessage } from '../store/embedded/index.ts';
export {
  type AckTarget,
  type ArrivalListener,
  type BrokerRole,
  type ConsumeQueue,
  type DamagedRecordPolicy,
  defaultStoreConfig,
  type FilterBits,
  type FlushDiskType,
  GetMessageStatus,
  type GetRequest,
  GetResult,
  getStatusName,
  isStored,
  type LogWatcher,
  type LongBatch,
  MessageStore,
  type MessageStoreConfig,
  PutMessageStatus,
  PutRequest,
  PutResult,
  putStatusName,
  type QueryResult,
  type QueueMove,
  QueueUnits,
  type RawRead,
  type Ready,
  type RecordFilter,
  type RecoveryReport,
  type Removal,
  type RetentionCounts,
  type RetentionFloor,
  type StoreDependencies,
  type TagFilter,
  type Watermarks,
} from '../store/index.ts';

// The rest are internals that releases have exported. They keep working. Use `Store`, `MessageStore`, `verifyStore` or
// the commands of `gantry store` instead.

export {
  /** @deprecated */
  type BuildInput,
  /** @deprecated */
  buildDerived,
  /** @deprecated */
  buildTimer,
  /** @deprecated */
  byName,
  /** @deprecated */
  commonSize,
  /** @deprecated */
  differences,
  /** @deprecated */
  FileBytes,
  /** @deprecated */
  faultOfPath,
  /** @deprecated */
  fillerBytes,
  /** @deprecated */
  guessIndexSizes,
  /** @deprecated */
  hasRocksDbQueues,
  /** @deprecated */
  IS_FOLDER,
  /** @deprecated */
  isLibraryMissing,
  /** @deprecated */
  KIND_NAMES,
  /** @deprecated */
  keyCandidates,
  /** @deprecated */
  LogCursor,
  /** @deprecated */
  LogFiles,
  /** @deprecated */
  listIndexFiles,
  /** @deprecated */
  listQueues,
  /** @deprecated */
  planReplacements,
  /** @deprecated */
  type QueueFiles,
  /** @deprecated */
  type QueueKind,
  /** @deprecated */
  type QueueUnit,
  /** @deprecated */
  ReadingDisk,
  /** @deprecated */
  readAt,
  /** @deprecated */
  readMarks,
  /** @deprecated */
  refuseDamage,
  /** @deprecated */
  repairStore,
  /** @deprecated */
  type SavedMarks,
  /** @deprecated */
  SavedQueues,
  /** @deprecated */
  STORE_TYPES,
  /** @deprecated */
  type TimerSettings,
} from '../offline/verify/index.ts';
export {
  /** @deprecated */
  BACKEND_NAMES as SIDE_NAMES,
  /** @deprecated */
  type CompactionFault,
  /** @deprecated */
  type CompactionReport,
  /** @deprecated */
  CQ_UNIT_BYTES,
  /** @deprecated */
  canBeFolder,
  /** @deprecated */
  checkEntry,
  /** @deprecated */
  checkedDatabasePath,
  /** @deprecated */
  checkTimerFiles,
  /** @deprecated */
  type Entries,
  /** @deprecated */
  furtherPlaces,
  /** @deprecated */
  holdsRows,
  /** @deprecated */
  type IdleTimer,
  /** @deprecated */
  isBlankKey,
  /** @deprecated */
  isLightQueue,
  /** @deprecated */
  isTimeToDelete,
  /** @deprecated */
  type Ledger,
  /** @deprecated */
  MAX_ENTRY_BYTES,
  /** @deprecated */
  type MessageRows,
  /** @deprecated */
  mayNameLightQueues,
  /** @deprecated */
  openRowDatabase,
  /** @deprecated */
  parseDelayLevels,
  /** @deprecated */
  type QueueBackend as QueueSide,
  /** @deprecated */
  type QueueLayout,
  /** @deprecated */
  queueLayout,
  /** @deprecated */
  queueName,
  /** @deprecated */
  type RecoveredTimer,
  /** @deprecated */
  ROW_HALF_TOPIC,
  /** @deprecated */
  ROWS_FOLDER,
  /** @deprecated */
  readIdleTimer,
  /** @deprecated */
  recoverTimer,
  /** @deprecated */
  refuseHalfChangedStore,
  /** @deprecated */
  rollSlot,
  /** @deprecated */
  rollWindow,
  /** @deprecated */
  segmentName,
  /** @deprecated */
  type TimerLog,
  /** @deprecated */
  TimerMagic,
  /** @deprecated */
  type TimerRows,
  /** @deprecated */
  TimerSlot,
  /** @deprecated */
  TimerUnit,
  /** @deprecated */
  type TimerWheel,
  /** @deprecated */
  type TransRows,
  /** @deprecated */
  unitDifference,
  /** @deprecated */
  unitOffset,
  /** @deprecated */
  unitSize,
  /** @deprecated */
  unitTag,
  /** @deprecated */
  verifyCompaction,
} from '../store/index.ts';
export {
  /** @deprecated */
  BROADCAST_SUFFIX,
  /** @deprecated */
  type DamagedRow,
  /** @deprecated */
  ENTRY_FIELDS,
  /** @deprecated */
  type FoundTable,
  /** @deprecated */
  groupAt,
  /** @deprecated */
  importable,
  /** @deprecated */
  layoutOf,
  /** @deprecated */
  layoutsIn,
  /** @deprecated */
  type OpenTable,
  /** @deprecated */
  OpenTables,
  /** @deprecated */
  PLACES,
  /** @deprecated */
  readCopy,
  /** @deprecated */
  readTable,
  /** @deprecated */
  TABLE_LAYOUTS,
  /** @deprecated */
  TABLE_NAMES,
  /** @deprecated */
  type TableCopy,
  /** @deprecated */
  type TableDependencies,
  /** @deprecated */
  type TableDependencies as TableEnvironment,
  /** @deprecated */
  type TableLayout,
  /** @deprecated */
  type TableName,
  /** @deprecated */
  type TableRows,
  /** @deprecated */
  type TableSettings,
  /** @deprecated */
  tableFileName,
  /** @deprecated */
  tablePaths,
  /** @deprecated */
  writeTable,
} from '../store/tables/index.ts';

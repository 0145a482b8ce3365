// What the rest of Gantry may use of the store. src/offline also needs the store's internals, to read and build a
// stopped store's files. What users get is listed in src/entry/store.ts.

export { ROCKSDB_TRANS_HALF_TOPIC as ROW_HALF_TOPIC } from '../protocol/index.ts';
export { DurableMark, StoreCheckpoint } from './checkpoint/index.ts';
export { CompactionUnit, UNIT_BYTES as COMPACTION_UNIT_BYTES } from './compaction/compaction-format.ts';
export {
  type CompactionFault,
  type CompactionReport,
  isBlankKey,
  seedCompactionLog,
  verifyCompaction,
} from './compaction/index.ts';
export { logFolderOf, queueFolderOf } from './compaction/load-segments.ts';
export { KeyLook } from './compaction/record-copy.ts';
export * from './consume-queue/index.ts';
export { delayLevel, deliveryTime, parseDelayLevels } from './dispatch/delay-levels.ts';
export { LogDispatcher } from './dispatch/dispatcher.ts';
export { furtherPlaces, innerRange, mayGoFurther, mayNameLightQueues } from './dispatch/multi-dispatch.ts';
export type { ArrivalListener, FilterBits } from './dispatch/queue-dispatch.ts';
export { RecordProperties } from './dispatch/record-properties.ts';
export type { LogWatcher } from './engine.ts';
export type { AckTarget } from './flush/ack-queue.ts';
export { decidingDisk, UNCONFIGURED_FREE_BYTES } from './flush/disk-monitor.ts';
export * from './folders/index.ts';
export { IndexLayout, IndexService, keyHash, queryHash, type TopicSeeds, topicSeeds } from './index-file/index.ts';
export {
  HEADER_BYTES as INDEX_HEADER_BYTES,
  IndexHeader,
  SLOT_BYTES as INDEX_SLOT_BYTES,
  timeDiffSeconds,
  UNIT_BYTES as INDEX_UNIT_BYTES,
} from './index-file/index-format.ts';
export { compareSlots, headerFault, readHeader, scanUnits, UnitBlocks } from './index-file/index-scan.ts';
export { lastJournalNumber, RESTORE_STATE, refuseHalfChangedStore } from './interrupted-tool.ts';
export { MAX_ENTRY_BYTES } from './ledger/entry-writer.ts';
export { checkEntry, type Entries, type Ledger } from './ledger/ledger.ts';
export { logFoldersOf } from './ledger/ledger-folders.ts';
export type { StoreDependencies } from './load-store.ts';
export { MessageStore, type Watermarks } from './message-store.ts';
export { nameRulesOf, sharedFolders, sharingText, withTopicFolders } from './names/index.ts';
export { brokerNameInTopics, saveBrokerName, savedBrokerName } from './notes/broker-name.ts';
export { DeletedTopics } from './notes/deleted-topics.ts';
export { type BackendState, readBackendState } from './notes/queue-backends.ts';
export { loadQueueBounds, noBounds, type QueueBeginning, type QueueBounds } from './notes/queue-bounds.ts';
export { seedStore } from './notes/restore-marks.ts';
export { LOSS_CAUSES, type LossCause, type ShortenedQueues, writeTailLoss } from './notes/tail-loss.ts';
export type { LongBatch } from './put/index.ts';
export { isLost, isStored, PutMessageStatus, PutRequest, PutResult, putStatusName } from './put/index.ts';
export { trustedRequest } from './put/put.ts';
export { isBytes } from './put/request-fault.ts';
export { after, type Cursor } from './read/cursor.ts';
export * from './read/get.ts';
export { hasKey, MAX_QUERY_BYTES, type QueryResult } from './read/message-reader.ts';
export { QueueUnits } from './read/queue-units.ts';
export type { RawRead } from './read/raw-reader.ts';
export { MAX_SCAN_MS } from './read/scan-limit.ts';
export type { KeyQuery, OlderMessages, OlderRecord, OlderRun } from './read/tier-source.ts';
export type { TopicLimit } from './read/tiered-reads.ts';
export { checkAhead } from './recovery/check-ahead.ts';
export { type Placeholder, placeholderBytes, placeholdersFor } from './recovery/placeholders.ts';
export { GapFinder, type LostUnit } from './recovery/queue-gaps.ts';
export { openQueueStores } from './recovery/recover-batch-and-ext.ts';
export { continueExpiredQueues } from './recovery/recover-queues.ts';
export type { RecoveryReport } from './recovery/report.ts';
export { checksumsFolder, type LogSource, writeFirstChecksums } from './repair/index.ts';
export type { ElectionEligibility, Trust } from './replica/election-eligibility.ts';
export type { QueueEnd } from './replica/queue-state.ts';
export { markAsCopy } from './replica/replica-identity.ts';
export type { QueueMove, Removal, RetentionCounts, RetentionFloor } from './retention/index.ts';
export { isTimeToDelete, type Limit, nextLimit } from './retention/index.ts';
export * from './rocksdb-queues/index.ts';
export * from './rows/index.ts';
export { openRowDatabase } from './rows/row-database.ts';
export { openTimedInRows } from './rows/timed-in-rows.ts';
export { Found, LogReader, RECORD_HEAD_BYTES, recordStarts, ZEROS } from './scan/log-reader.ts';
export { isPlaceholder, PLACEHOLDER_HOST } from './scan/placeholder-bytes.ts';
export type { DamagedRun } from './scan/resync.ts';
export { STORE_TIME_HEAD_BYTES, storeTimeIn } from './scan/store-time.ts';
export { basesIn, RangeReader, ReadScheduler, type Ready, SegmentFile, segmentName } from './segment/index.ts';
export {
  type BrokerRole,
  checkStoreConfig,
  type DamagedRecordPolicy,
  defaultStoreConfig,
  type FlushDiskType,
  isConfirmedByOthers,
  type MessageStoreConfig,
} from './store-config.ts';
export { type Stretch, TimeOrder } from './time-order/index.ts';
export * from './timer/index.ts';
export { TimerCheckpoint } from './timer/timer-checkpoint.ts';
export { FILLER_BYTES, isFiller, UNIT_BYTES as TIMER_UNIT_BYTES } from './timer/timer-format.ts';
export { SLOT_BYTES as WHEEL_SLOT_BYTES, SLOTS } from './timer/timer-wheel.ts';

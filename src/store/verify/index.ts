// For src/offline: reading and building the files of a store that is not open.
export {
  CQ_UNIT_BYTES,
  canBeFolder,
  checkedDatabasePath,
  type QueueLayout,
  type QueueSide,
  queueLayout,
  SIDE_NAMES,
  unitOffset,
  unitSize,
  unitTag,
} from '../consume-queue/index.ts';
export { furtherPlaces } from '../dispatch/multi-dispatch.ts';
export { sharedFolders, sharingText, withTopicFolders } from '../names/index.ts';
export { openRowDatabase } from '../rows/row-database.ts';
export { ROW_HALF_TOPIC } from '../rows/trans-rows.ts';
export { type BuildInput, buildDerived, refuseDamage } from './build-derived.ts';
export { buildTimer, type TimerSettings } from './build-timer.ts';
export { byName, differences, queueName, unitDifference } from './compare-saved.ts';
export type { Fault } from './fault.ts';
export { faultOfPath } from './fault.ts';
export { commonSize, FileBytes, readAt } from './file-bytes.ts';
export { guessIndexSizes, keyCandidates, listIndexFiles } from './index-files.ts';
export { refuseHalfChangedStore } from './interrupted-tool.ts';
export { type Damage, LogCursor } from './log-cursor.ts';
export { LogFiles } from './log-files.ts';
export { LogTimes } from './log-times.ts';
export { listQueues, type QueueFiles, type QueueUnit } from './queue-files.ts';
export { IS_FOLDER, ReadingDisk } from './reading-disk.ts';
export { repairStore } from './repair.ts';
export { fillerBytes, planReplacements } from './replacements.ts';
export { readBounds, readMarks, type SavedMarks } from './saved-marks.ts';
export {
  hasRocksDbQueues,
  isLibraryMissing,
  KIND_NAMES,
  type QueueKind,
  SavedQueues,
  STORE_TYPES,
} from './saved-queues.ts';
export { type StoreReport, verifyStore } from './verify-store.ts';

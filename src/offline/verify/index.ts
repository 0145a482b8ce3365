// Reads, checks and builds the files of a store that is not open.

export { buildDerived, continueBatchQueues, refuseDamage } from './build-derived.ts';
export { buildTimer, type TimerSettings } from './build-timer.ts';
export { byName, differences } from './compare-saved.ts';
export { type Fault, faultOfPath } from './fault.ts';
export { commonSize, FileBytes, readAt } from './file-bytes.ts';
export { anyIndexSizes, guessIndexSizes, keyCandidates, listIndexFiles } from './index-files.ts';
export { type Damage, LogCursor } from './log-cursor.ts';
export { findFolders, LogFiles } from './log-files.ts';
export { LogTimes } from './log-times.ts';
export type { QueueFiles } from './queue-files.ts';
export { IS_FOLDER, ReadingDisk, UNREADABLE } from './reading-disk.ts';
export { repairStore } from './repair.ts';
export { fillerBytes, planReplacements } from './replacements.ts';
export { readBounds, readMarks, type SavedMarks } from './saved-marks.ts';
export { isLibraryMissing, KIND_NAMES, type QueueKind, SavedQueues, STORE_TYPES } from './saved-queues.ts';
export { type StoreReport, verifyStore } from './verify-store.ts';
export { guessPrecision } from './wheel-check.ts';

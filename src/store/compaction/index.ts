// Keeps the newest message of each key of a compacted topic, in a second log with its own reads and recovery.

export type { CompactionLog } from './compaction-log.ts';
export type { CompactionStore } from './compaction-store.ts';
export { checkCompactionFiles } from './load-segments.ts';
export { dropCompactionLogs, openCompaction } from './open-compaction.ts';
export { isBlankKey } from './record-copy.ts';
export { seedCompactionLog } from './seed-log.ts';
export { type CompactionFault, type CompactionReport, verifyCompaction } from './verify-folder.ts';

// Keeps the newest message of each key of a compacted topic, in a second log with its own reads and recovery.
//
// - The compaction log is synced after the CommitLog, so that a crash never leaves a copy whose original was lost.
// - Once the original records have expired from the CommitLog, the compaction log has the only copy, and the broker
//   keeps the queue. The queue's minimum offset, searches by time and resets then include the compaction log. RocketMQ
//   reports only the part that is still in the CommitLog, so its reset to the start skips the older messages.
// - Compaction runs in chunks of 64 KiB between other work. Unlike RocketMQ, it goes on if the key map is full
//   (`offset-map.ts`).
// - Deleting the topic deletes its compaction logs. RocketMQ leaves them on disk.

export type { CompactionLog } from './compaction-log.ts';
export type { CompactionStore } from './compaction-store.ts';
export { checkCompactionFiles } from './load-segments.ts';
export { dropCompactionLogs, openCompaction } from './open-compaction.ts';
export { isBlankKey } from './record-copy.ts';
export { seedCompactionLog } from './seed-log.ts';
export { type CompactionFault, type CompactionReport, verifyCompaction } from './verify-folder.ts';

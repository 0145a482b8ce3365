// The ConsumeQueues, which list the positions of each queue's messages in the log. These files keep queues on disk in
// RocketMQ's layout, and ../rocksdb-queues implements the same QueueStore in a database.
//
// - The newest entries of each queue are kept in small blocks of memory from a shared pool, and an idle queue has no
//   open file.
// - RocketMQ's layout costs each light queue two folders and a file: 12 KiB of disk space. Creating them takes time, so
//   up to 96 MiB of new entries can wait in memory until their files exist.
// - Batch queues and extended entries (ConsumeQueueExt) share a class of their own, so the code of plain queues
//   contains nothing for them.
// - Lost extended entries are rebuilt from the log. RocketMQ instead lets the affected messages pass every filter.

export { isLightQueue } from '../../../protocol/index.ts';
export {
  BATCH_UNIT_BYTES,
  type BatchQueue,
  BatchQueueStore,
  BatchUnit,
  isBeforeByVote,
  writeBatchUnit,
} from './batch-queue.ts';
export { isPossibleQueueId } from './by-queue-id.ts';
export { ConsumeQueue, UnitPut } from './consume-queue.ts';
export {
  ConsumeQueueExt,
  EXT_FILE_MIN_BYTES,
  EXT_UNIT_BYTES,
  ExtUnit,
  extPosition,
  isExtAddress,
} from './consume-queue-ext.ts';
export { ConsumeQueueStore } from './consume-queue-store.ts';
export * from './queue-layout.ts';
export type { QueueStore } from './queue-store.ts';
export { type AnyQueue, isOneLightName, QueueStores } from './queue-stores.ts';
export { canBeFolder, highestEnd } from './queue-table.ts';
export { CQ_UNIT_BYTES, FILLER_SIZE, isUnit, unitOffset, unitSize, unitTag } from './unit.ts';

// The ConsumeQueues, which list the positions of each queue's messages in the log. These files keep queues on disk in
// RocketMQ's layout, and ../rocksdb-queues implements the same QueueStore in a database.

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

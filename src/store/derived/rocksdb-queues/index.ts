// Keeps the ConsumeQueues in RocksDB, or in both RocksDB and files. A store with default settings uses none of this.

export { CombinedQueues } from './combined-queues.ts';
export { queueName, unitDifference } from './compare-units.ts';
export * from './queue-database.ts';
export * from './queue-rows.ts';
export { RocksDbQueues } from './rocksdb-queues.ts';

// The settings of queues in RocksDB. The settings table explains each.

export interface QueueConfig {
  storeType: string;
  useSeparateStorePathForRocksdbCQ: boolean;
  rocksdbCompressionType: string;
  bottomMostCompressionTypeForConsumeQueueStore: string;
  cleanRocksDBDirtyCQIntervalMin: number;
  rocksdbCQDoubleWriteEnable: boolean;
  combineCQLoadingCQTypes: string;
  combineCQPreferCQType: string;
  combineAssignOffsetCQType: string;
  combineCQUseRocksdbForLmq: boolean;
  combineCQEnableCheckSelf: boolean;
}

export const DEFAULT_QUEUE_CONFIG: QueueConfig = {
  storeType: 'default',
  useSeparateStorePathForRocksdbCQ: false,
  rocksdbCompressionType: 'lz4',
  bottomMostCompressionTypeForConsumeQueueStore: 'zstd',
  cleanRocksDBDirtyCQIntervalMin: 60,
  rocksdbCQDoubleWriteEnable: false,
  combineCQLoadingCQTypes: 'default;defaultRocksDB',
  combineCQPreferCQType: 'default',
  combineAssignOffsetCQType: 'default',
  combineCQUseRocksdbForLmq: false,
  combineCQEnableCheckSelf: false,
};

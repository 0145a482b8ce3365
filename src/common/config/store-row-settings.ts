// Settings of the store: RocksDB.

export const MESSAGE_ROWS = {
  indexRocksDBEnable: {
    type: 'bool',
    default: false,
    text: 'Asks for an index of keys in RocksDB. Gantry keeps that index in its files instead, even if indexFileWriteEnable or indexFileReadEnable is off.',
  },
  timerRocksDBEnable: {
    type: 'bool',
    default: false,
    text: 'Asks for timer messages to wait in RocksDB. Gantry lets them wait in the timer wheel instead, even if timerStopEnqueue is on.',
  },
  iteratorWhenUseRocksdbConsumeQueue: {
    type: 'bool',
    default: true,
    text: "Which of two calls of RocksDB's Java library reads consume queues.",
    unneeded: 'Both give the same entries, and Gantry does not use that library.',
  },
  cleanRocksDBDirtyCQIntervalMin: {
    type: 'long',
    default: 60,
    unit: 'min',
    clamped: [1, null],
    text: 'Time between two clean-ups of consume queues in RocksDB. Values below 1 count as 1.',
  },
  statRocksDBCQIntervalSec: {
    type: 'long',
    default: 10,
    unit: 's',
    text: 'Time between two reports on the files of the consume queues in RocksDB. They are logged at the level debug.',
  },
  memTableFlushIntervalMs: {
    type: 'long',
    default: 3_600_000,
    unit: 'ms',
    unneeded: true,
    text: 'Time between two flushes of the topics, groups and offsets that RocketMQ keeps in RocksDB. Gantry keeps them in JSON files.',
  },
  enableRocksDBLog: {
    type: 'bool',
    default: false,
    text: "Whether RocketMQ's classes for queues in RocksDB log their cached offsets, for debugging.",
    unneeded: 'Gantry has no such classes. It always logs corruption and failures.',
  },
  bottomMostCompressionTypeForConsumeQueueStore: {
    type: 'text',
    public: true,
    default: 'zstd',
    text: 'How RocksDB compresses the oldest data of consume queues.',
  },
  rocksdbCompressionType: {
    type: 'text',
    public: true,
    default: 'lz4',
    text: 'How RocksDB compresses its other data.',
  },
  rocksdbWalFileRollingThreshold: {
    type: 'long',
    default: 1_073_741_824,
    unit: 'bytes',
    unneeded: true,
    text: 'Size at which RocketMQ begins a new log of config/rdb. Gantry does not write that database.',
  },
  useSeparateStorePathForRocksdbCQ: {
    type: 'bool',
    default: false,
    text: 'Whether consume queues in RocksDB have a directory of their own.',
  },
} as const;

// Settings of the store: topics that are compacted by key.

export const COMPACTION = {
  enableCompaction: {
    type: 'bool',
    default: true,
    text: 'Compact topics with the attribute cleanup.policy=COMPACTION: of all messages with the same key, only the newest is kept. With false such topics behave like any other.',
  },
  compactionMappedFileSize: {
    type: 'int',
    default: 104_857_600,
    unit: 'bytes',
    min: 1,
    fixed: true,
    text: 'Size of one file of a compacted topic, rounded to a multiple of compactionCqMappedFileSize. Choose it before the first start: existing files fit only the size that they were made with.',
  },
  compactionCqMappedFileSize: {
    type: 'int',
    default: 10_485_760,
    unit: 'bytes',
    min: 92,
    fixed: true,
    text: 'Size of one queue file of a compacted topic, rounded down to a multiple of 46. Choose it before the first start: existing files fit only the size that they were made with.',
  },
  compactionScheduleInternal: {
    type: 'int',
    default: 900_000,
    unit: 'ms',
    min: 1,
    text: 'Time between two compactions of a queue. Up to as much again is added at random, so that not all queues are compacted together.',
  },
  maxOffsetMapSize: {
    type: 'int',
    default: 104_857_600,
    unit: 'bytes',
    min: 0,
    text: 'Memory for the keys while queues are compacted. Each key takes 24 bytes. If there are more keys, the next compaction continues.',
  },
  compactionThreadNum: {
    type: 'int',
    default: 6,
    unit: 'compactions',
    text: 'How many queues are compacted at the same time, at most one for each processor.',
  },
} as const;

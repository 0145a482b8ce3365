// The store's table has every key of RocketMQ 5.5.0's MessageStoreConfig, and Gantry's own. The basics come first.

import { type SettingTable, table } from './setting.ts';
import { PUTS_AND_READS } from './store-access-settings.ts';
import { COMPACTION } from './store-compaction-settings.ts';
import { FILES } from './store-file-settings.ts';
import { QUEUES } from './store-queue-settings.ts';
import { REPLICATION } from './store-replication-settings.ts';
import { RECOVERY_AND_RETENTION } from './store-retention-settings.ts';
import { MESSAGE_ROWS } from './store-row-settings.ts';
import { DELAY_AND_TIMER } from './store-timer-settings.ts';

const OTHERS = {
  // Cold data.
  coldDataFlowControlEnable: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Limit how much old data each consumer group reads from disk (cgColdReadThreshold), as backpressure that keeps a group far behind from slowing down the others.',
  },
  accessMessageInMemoryHotRatio: {
    type: 'int',
    default: 26,
    unit: '% of memory',
    min: 0,
    live: true,
    text: "How much of the machine's memory the newest messages are expected to fill. Older messages count as old for coldDataFlowControlEnable.",
  },
  dataReadAheadEnable: {
    type: 'bool',
    default: true,
    live: true,
    text: 'Read old messages from disk a little ahead of the consumer. With false only what a consumer asks for is read.',
  },
  coldDataScanEnable: {
    type: 'bool',
    default: false,
    text: 'For coldDataFlowControlEnable: count a message as old if the page cache lacks it, instead of judging by accessMessageInMemoryHotRatio. It needs Linux and the optional package koffi; without them the log says so.',
  },
  sampleSteps: {
    type: 'int',
    default: 32,
    unit: 'pages',
    unneeded: true,
    text: 'How exactly coldDataScanEnable of RocketMQ looks: it checks one page out of this many. Gantry checks the first page of each message.',
  },

  // Settings for Java's threads, locks and mapped memory.
  sharedByteBufferNum: {
    type: 'int',
    default: 16,
    unit: 'buffers',
    unneeded: true,
    text: 'Number of memory buffers that RocketMQ writes messages with.',
  },
  putConsumeQueueDataByFileChannel: {
    type: 'bool',
    default: true,
    unneeded: true,
    text: 'Whether RocketMQ writes consume queues without mapped memory. Gantry always does.',
  },
  mappedFileSwapEnable: {
    type: 'bool',
    default: true,
    unneeded: true,
    text: 'Whether RocketMQ frees the mapped memory of files now and then.',
  },
  commitLogForceSwapMapInterval: {
    type: 'long',
    default: 43_200_000,
    unit: 'ms',
    unneeded: true,
    text: 'Longest time before RocketMQ frees the mapped memory of a CommitLog file.',
  },
  commitLogSwapMapInterval: {
    type: 'long',
    default: 3_600_000,
    unit: 'ms',
    unneeded: true,
    text: 'Time after which RocketMQ frees the mapped memory of an unused CommitLog file.',
  },
  commitLogSwapMapReserveFileNum: {
    type: 'int',
    default: 100,
    unit: 'files',
    unneeded: true,
    text: 'Number of newest CommitLog files whose mapped memory RocketMQ keeps.',
  },
  logicQueueForceSwapMapInterval: {
    type: 'long',
    default: 43_200_000,
    unit: 'ms',
    unneeded: true,
    text: 'Longest time before RocketMQ frees the mapped memory of a consume queue file.',
  },
  logicQueueSwapMapInterval: {
    type: 'long',
    default: 3_600_000,
    unit: 'ms',
    unneeded: true,
    text: 'Time after which RocketMQ frees the mapped memory of an unused consume queue file.',
  },
  logicQueueSwapMapReserveFileNum: {
    type: 'int',
    default: 20,
    unit: 'files',
    unneeded: true,
    text: 'Number of newest files of a consume queue whose mapped memory RocketMQ keeps.',
  },
  cleanSwapedMapInterval: {
    type: 'long',
    default: 300_000,
    unit: 'ms',
    unneeded: true,
    text: 'Time until RocketMQ really frees mapped memory that it has replaced.',
  },
  useReentrantLockWhenPutMessage: {
    type: 'bool',
    default: true,
    unneeded: true,
    text: 'Kind of lock that RocketMQ uses while it stores a message.',
  },
  useABSLock: {
    type: 'bool',
    default: false,
    unneeded: true,
    text: 'Whether RocketMQ uses a lock that adapts to the load while it stores a message.',
  },
  spinLockCollisionRetreatOptimalDegree: {
    type: 'int',
    default: 1000,
    unneeded: true,
    text: 'How soon the lock of useABSLock in RocketMQ lets other threads go first.',
  },
  topicQueueLockNum: {
    type: 'int',
    default: 32,
    unit: 'locks',
    unneeded: true,
    text: 'Number of locks that RocketMQ uses for all queues.',
  },
  debugLockEnable: {
    type: 'bool',
    default: false,
    unneeded: true,
    text: 'Whether RocketMQ logs all its threads if one holds the lock for storing messages too long.',
  },
  diskFallRecorded: {
    type: 'bool',
    default: true,
    unneeded: true,
    text: 'Whether RocketMQ counts how far consumers are behind.',
  },
  enableBuildConsumeQueueConcurrently: {
    type: 'bool',
    default: false,
    text: 'Let two threads parse the log if a start must scan much of it. Unlike in RocketMQ, it changes nothing while the broker runs: new messages always reach their queues on the main thread. On two cores it took more CPU and saved no time.',
  },
  batchDispatchRequestThreadPoolNums: {
    type: 'int',
    default: 16,
    unit: 'threads',
    unneeded: true,
    text: 'Number of threads for enableBuildConsumeQueueConcurrently in RocketMQ.',
  },
  dispatchCqThreads: {
    type: 'int',
    default: 10,
    unit: 'threads',
    unneeded: true,
    text: 'RocketMQ does not use this setting.',
  },
  dispatchCqCacheNum: { type: 'int', default: 4096, unneeded: true, text: 'RocketMQ does not use this setting.' },
  enableAsyncReput: { type: 'bool', default: true, unneeded: true, text: 'RocketMQ does not use this setting.' },
  dispatchFromSenderThread: {
    type: 'bool',
    default: false,
    important: true,
    unneeded: true,
    text: 'RocketMQ does not use this setting.',
  },
  pullBatchMaxMessageCount: {
    type: 'int',
    default: 160,
    unit: 'messages',
    unneeded: true,
    text: 'RocketMQ does not use this setting.',
  },
} as const;

export const STORE_SETTINGS: SettingTable<
  [
    typeof FILES,
    typeof PUTS_AND_READS,
    typeof RECOVERY_AND_RETENTION,
    typeof REPLICATION,
    typeof QUEUES,
    typeof MESSAGE_ROWS,
    typeof DELAY_AND_TIMER,
    typeof COMPACTION,
    typeof OTHERS,
  ]
> = table(
  'message store',
  FILES,
  PUTS_AND_READS,
  RECOVERY_AND_RETENTION,
  REPLICATION,
  QUEUES,
  MESSAGE_ROWS,
  DELAY_AND_TIMER,
  COMPACTION,
  OTHERS,
);

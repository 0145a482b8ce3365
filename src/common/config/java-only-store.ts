// The settings of RocketMQ's store that have no meaning in Gantry.

import { amount, count, files, intMs, type JavaOnlyRows, longMs, threads, toggle } from './java-only.ts';
import { JAVA_STORE_ENGINES } from './java-only-engines.ts';

export const JAVA_ONLY_STORE: JavaOnlyRows = {
  ...JAVA_STORE_ENGINES,
  putMsgIndexHightWater: count(600_000, 'RocketMQ does not use this setting.'),
  maxAsyncPutMessageRequests: count(5000, 'RocketMQ does not use this setting.'),
  putMessageTimeout: intMs(8000, 'RocketMQ does not use this setting.'),
  searchBcqByCacheEnable: toggle(
    true,
    'Whether RocketMQ uses a cache to find messages in queues of topics with queue.type=BatchCQ.',
  ),
  enableBatchPush: toggle(false, 'Whether DLedger sends several entries together. Gantry always does.'),
  checkCommitLogOffsetOnRecover: toggle(
    false,
    'Whether a start of RocketMQ checks that each message stands where it belongs. Gantry always does.',
  ),
  commitLogRecoverMaxNum: files(
    10,
    'How many CommitLog files a start of RocketMQ checks at most. Gantry checks from the place where something may be missing.',
  ),
  recheckReputOffsetFromCq: toggle(
    false,
    'Whether a start of RocketMQ continues the consume queues where they end. Gantry always does.',
  ),
  enableLogConsumeQueueRepeatedlyBuildWhenRecover: toggle(
    false,
    'Whether RocketMQ logs every queue entry that a start would write twice. Gantry reports their number.',
  ),
  maxRecoveryCommitlogFiles: files(30, 'RocketMQ does not use this setting.'),
  correctLogicMinOffsetSleepInterval: intMs(
    1,
    'Pause between two queues when RocketMQ corrects their first offsets. Gantry corrects them whenever it deletes files.',
  ),
  correctLogicMinOffsetForceInterval: intMs(
    300_000,
    'Longest time between two corrections of the first offsets of all queues in RocketMQ. Gantry corrects them whenever it deletes files.',
  ),
  maxBatchDeleteFilesNum: files(50, 'RocketMQ does not use this setting.'),
  timerRocksDBPrecisionMs: longMs(1000, 'How exactly RocketMQ delivers timer messages from RocksDB.'),
  timerReputServiceCorePoolSize: threads(6, 'Usual number of threads for timer messages in RocksDB.'),
  timerReputServiceMaxPoolSize: threads(6, 'Largest number of threads for timer messages in RocksDB.'),
  realTimePersistRocksDBConfig: toggle(
    true,
    'Whether changed topics and groups in RocksDB are saved at once. Gantry keeps them in JSON files.',
  ),
  putConsumeQueueDataByFileChannel: toggle(
    true,
    'Whether RocketMQ writes consume queues without mapped memory. Gantry always does.',
  ),
  mappedFileSwapEnable: toggle(true, 'Whether RocketMQ frees the mapped memory of files now and then.'),
  commitLogForceSwapMapInterval: longMs(
    43_200_000,
    'Longest time before RocketMQ frees the mapped memory of a CommitLog file.',
  ),
  commitLogSwapMapInterval: longMs(
    3_600_000,
    'Time after which RocketMQ frees the mapped memory of an unused CommitLog file.',
  ),
  commitLogSwapMapReserveFileNum: files(100, 'Number of newest CommitLog files whose mapped memory RocketMQ keeps.'),
  logicQueueForceSwapMapInterval: longMs(
    43_200_000,
    'Longest time before RocketMQ frees the mapped memory of a consume queue file.',
  ),
  logicQueueSwapMapInterval: longMs(
    3_600_000,
    'Time after which RocketMQ frees the mapped memory of an unused consume queue file.',
  ),
  logicQueueSwapMapReserveFileNum: files(
    20,
    'Number of newest files of a consume queue whose mapped memory RocketMQ keeps.',
  ),
  cleanSwapedMapInterval: longMs(300_000, 'Time until RocketMQ really frees mapped memory that it has replaced.'),
  useReentrantLockWhenPutMessage: toggle(true, 'Kind of lock that RocketMQ uses while it stores a message.'),
  useABSLock: toggle(false, 'Whether RocketMQ uses a lock that adapts to the load while it stores a message.'),
  spinLockCollisionRetreatOptimalDegree: count(
    1000,
    'How soon the lock of useABSLock in RocketMQ lets other threads go first.',
  ),
  debugLockEnable: toggle(
    false,
    'Whether RocketMQ logs all its threads if one holds the lock for storing messages too long.',
  ),
  diskFallRecorded: toggle(true, 'Whether RocketMQ counts how far consumers are behind.'),
  batchDispatchRequestThreadPoolNums: threads(
    16,
    'Number of threads for enableBuildConsumeQueueConcurrently in RocketMQ.',
  ),
  dispatchCqThreads: threads(10, 'RocketMQ does not use this setting.'),
  dispatchCqCacheNum: count(4096, 'RocketMQ does not use this setting.'),
  enableAsyncReput: toggle(true, 'RocketMQ does not use this setting.'),
  timerEnableRetryUntilSuccess: toggle(
    false,
    'Whether RocketMQ tries to deliver a timer message until it succeeds. Gantry always does.',
  ),
  timerWarmEnable: toggle(
    false,
    'Whether RocketMQ reads timer messages ahead of their time. RocketMQ itself cannot turn it on.',
  ),
  timerInterceptDelayLevel: toggle(false, 'RocketMQ does not use this setting.'),
  timerColdDataCheckIntervalMs: intMs(
    60_000,
    'Time between two checks of RocketMQ which timer messages are in memory.',
  ),
  timerGetMessageThreadNum: threads(3, 'Number of threads that read due timer messages in RocketMQ.'),
  timerPutMessageThreadNum: threads(3, 'Number of threads that deliver timer messages in RocketMQ.'),
  timerEnableDisruptor: toggle(false, 'Kind of queue between the timer threads of RocketMQ.'),
  maxTopicLength: amount(127, 'bytes', 'RocketMQ does not use this setting any more.'),
  bitMapLengthConsumeQueueExt: amount(
    64,
    'bits',
    'Number of filter bits for each message. It follows from expectConsumerNumUseFilter and maxErrorRateOfBloomFilter.',
  ),
  timerReputServiceQueueCapacity: amount(
    10_000,
    'tasks',
    'How many tasks for timer messages in RocksDB may wait for a thread.',
  ),
  rocksdbFlushWalFrequency: amount(
    1024,
    'writes',
    'Number of writes after which RocketMQ flushes the log of config/rdb. Gantry does not write that database.',
  ),
  sampleSteps: amount(
    32,
    'pages',
    'How exactly coldDataScanEnable of RocketMQ looks: it checks one page out of this many. Gantry checks the first page of each message.',
  ),
  topicQueueLockNum: amount(32, 'locks', 'Number of locks that RocketMQ uses for all queues.'),
  pullBatchMaxMessageCount: amount(160, 'messages', 'RocketMQ does not use this setting.'),
};

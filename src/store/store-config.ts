// The settings that the store reads, with RocketMQ's names, defaults and units (MessageStoreConfig). src/common/config has the
// table of all keys that a broker.conf may hold, from which parsing, help and checks are made.

import { DEFAULT_QUEUE_CONFIG, type QueueConfig } from './consume-queue/queue-config.ts';
import { DEFAULT_ROWS_CONFIG, type RowsConfig } from './rows/rows-config.ts';

/** RocketMQ: FlushDiskType. */
export type FlushDiskType = 'ASYNC_FLUSH' | 'SYNC_FLUSH';
/** RocketMQ: BrokerRole. */
export type BrokerRole = 'ASYNC_MASTER' | 'SYNC_MASTER' | 'SLAVE';

export type DamagedRecordPolicy = 'refuse' | 'cut' | 'skip';
/** How the log is written: from buffers with write calls, or through mapped pages of its files. `auto` means `buffered`. */
export type SegmentKind = 'auto' | 'buffered' | 'mapped';

export interface MessageStoreConfig extends RowsConfig, QueueConfig {
  /** Root of the store. */
  storePathRootDir: string;
  /** CommitLog folder; null means `<root>/commitlog`. */
  storePathCommitLog: string | null;
  /** Bytes of one CommitLog file. */
  mappedFileSizeCommitLog: number;
  /** Bytes of one ConsumeQueue file, rounded up to a multiple of 20. */
  mappedFileSizeConsumeQueue: number;
  /** Whether each ConsumeQueue unit also gets an extended unit (ConsumeQueueExt), and the bytes of one file of these. */
  enableConsumeQueueExt: boolean;
  mappedFileSizeConsumeQueueExt: number;
  /** Bytes of one file of a batch queue, a multiple of 46. */
  mapperFileSizeBatchConsumeQueue: number;
  /**
   * Light queues (LMQ): whether stored messages get offsets in the light queues that they name, and whether dispatch fills these
   * queues.
   */
  enableLmq: boolean;
  enableMultiDispatch: boolean;
  /** Whether a message is refused if it would create more light queues than `maxLmqConsumeQueueNum`. */
  enableLmqQuota: boolean;
  maxLmqConsumeQueueNum: number;
  flushDiskType: FlushDiskType;
  brokerRole: BrokerRole;
  /**
   * ASYNC_FLUSH: milliseconds between flushes, dirty 4 KiB pages that make a flush worthwhile, and milliseconds after which any
   * page does.
   */
  flushIntervalCommitLog: number;
  flushCommitLogLeastPages: number;
  flushCommitLogThoroughInterval: number;
  /**
   * Whether an append may start such a flush as soon as enough pages are dirty. Only `wakeFlushWhenPutMessage` without
   * `flushCommitLogTimed` does that.
   */
  flushCommitLogTimed: boolean;
  wakeFlushWhenPutMessage: boolean;
  flushIntervalConsumeQueue: number;
  flushConsumeQueueLeastPages: number;
  flushConsumeQueueThoroughInterval: number;
  gantrySegments: SegmentKind;
  /** Write the log with write calls, never through mapped pages. This turns the transient store pool off. */
  writeWithoutMmap: boolean;
  /**
   * With ASYNC_FLUSH: answer senders when their messages are in memory, and write them later. The pool limits how much may wait.
   */
  transientStorePoolEnable: boolean;
  /** Number of buffers in that pool, each as long as a CommitLog file. */
  transientStorePoolSize: number;
  fastFailIfNoBufferInStorePool: boolean;
  /** The pool is written every so many ms if so many 4 KiB pages wait, and in any case so many ms after the last time. */
  commitIntervalCommitLog: number;
  commitCommitLogLeastPages: number;
  commitCommitLogThoroughInterval: number;
  wakeCommitWhenPutMessage: boolean;
  /** Fill each new log file with zeros ahead of its use, and lock mapped pages in memory. */
  warmMapedFileEnable: boolean;
  /** With SYNC_FLUSH: number of 4 KiB pages of such a file that are filled between two syncs. */
  flushLeastPagesWhenWarmMapedFile: number;
  /**
   * Milliseconds until a sender that waits for a sync is answered FLUSH_DISK_TIMEOUT. RocketMQ: 5000. Here 2500, because clients
   * give up after 3000 and would never see that answer.
   */
  syncFlushTimeout: number;
  /** Longest time that an answer waits for replicas, in ms. */
  slaveTimeout: number;
  /** Whether masters are elected. Other brokers then have a say in the confirm offset. */
  enableControllerMode: boolean;
  /** The log consists of DLedger entries, and a majority of the group confirms them. */
  enableDLegerCommitLog: boolean;
  dLegerGroup: string | null;
  dLegerPeers: string | null;
  dLegerSelfId: string | null;
  preferredLeaderId: string | null;
  storePathDLedgerCommitLog: string | null;
  /** null means `<root>/epochFileCheckpoint`. */
  storePathEpochFile: string | null;
  haListenPort: number;
  /** The master's replication address; null: the name server tells it. */
  haMasterAddress: string | null;
  /** Milliseconds of silence until a heartbeat is sent, and until the peer counts as gone. */
  haSendHeartbeatInterval: number;
  haHousekeepingInterval: number;
  /** Most bytes of the log in one frame. */
  haTransferBatchSize: number;
  /** A slave is out of sync when it is so many bytes behind, or, with elections, behind for so many ms. */
  haMaxGapNotInSync: number;
  haMaxTimeSlaveNotCatchup: number;
  /** Ms that a restarted replica waits for absent members before it counts in elections; -1: without limit. */
  gantryElectionWaitMillis: number;
  /** Whether a replica goes on although acknowledged messages may be lost by that. */
  gantryUncleanElections: boolean;
  haFlowControlEnable: boolean;
  maxHaTransferByteInSecond: number;
  /** Copies that a SYNC_MASTER waits for, its own included, and the fewest with which it accepts messages. */
  inSyncReplicas: number;
  minInSyncReplicas: number;
  enableAutoInSyncReplicas: boolean;
  allAckInSyncStateSet: boolean;
  /** With elections: an empty slave begins with the master's last file; a slave never joins the sync state set. */
  syncFromLastFile: boolean;
  asyncLearner: boolean;
  /** Sends are refused with OS_PAGE_CACHE_BUSY once the oldest unwritten message has waited so many ms. */
  osPageCacheBusyTimeOutMills: number;
  /** Largest body of one message, and of one batch as it is sent, in bytes. */
  maxMessageSize: number;
  autoMessageVersionOnTopicLen: boolean;
  enabledAppendPropCRC: boolean;
  forceVerifyPropCRC: boolean;
  checkCRCOnRecover: boolean;
  /** After an unclean stop: scan the log from the first record that must be dispatched again, not from the start of its file. */
  enableAcceleratedRecovery: boolean;
  /** Let threads parse the log at the start if much of it must be scanned. */
  enableBuildConsumeQueueConcurrently: boolean;
  readUnCommitted: boolean;
  messageIndexEnable: boolean;
  indexFileWriteEnable: boolean;
  indexFileReadEnable: boolean;
  maxHashSlotNum: number;
  maxIndexNum: number;
  maxMsgsNumBatch: number;
  defaultQueryMaxNum: number;
  maxTransferBytesOnMessageInMemory: number;
  maxTransferCountOnMessageInMemory: number;
  maxTransferBytesOnMessageInDisk: number;
  maxTransferCountOnMessageInDisk: number;
  /** Bytes of ConsumeQueue that one pull may scan while no message passes its filter. */
  maxFilterMessageSize: number;
  /** ConsumeQueue files that one pull may look through until a message passes its filter. */
  travelCqFileNumWhenGetMessage: number;
  /**
   * Percentage of the machine's memory: messages within so many bytes of the log's end count as in memory, and a pull of them has
   * higher limits.
   */
  accessMessageInMemoryMaxRatio: number;
  /** Whether reads of old data are counted (`GetResult.coldBytes`), and the percentage of memory beyond which data is old. */
  coldDataFlowControlEnable: boolean;
  accessMessageInMemoryHotRatio: number;
  /** Whether a read from disk also fetches the next block. */
  dataReadAheadEnable: boolean;
  messageDelayLevel: string;
  /** Whether topics with the attribute cleanup.policy=COMPACTION are compacted, and the bytes of one file of each kind. */
  enableCompaction: boolean;
  compactionMappedFileSize: number;
  compactionCqMappedFileSize: number;
  /** Milliseconds between two compactions of a queue. A random time of up to the same length is added. */
  compactionScheduleInternal: number;
  /** Number of compactions that run at the same time, and the bytes that their keys may take together. */
  compactionThreadNum: number;
  maxOffsetMapSize: number;
  /**
   * Retention: hours that a CommitLog file is kept, and the hours of the day at which expired files are removed, separated by
   * `;`.
   */
  fileReservedTime: number;
  deleteWhen: string;
  /**
   * Percentages of used disk space. From these on: expired files are removed at any hour; the oldest files are removed even if
   * not expired; sends are refused.
   */
  diskMaxUsedSpaceRatio: number;
  diskSpaceCleanForciblyRatio: number;
  diskSpaceWarningLevelRatio: number;
  cleanFileForciblyEnable: boolean;
  /**
   * Number of brokers on the same partition. If there are several, this store counts its own bytes against its share of the
   * partition, and removes files that are not expired from this fraction on.
   */
  replicasPerDiskPartition: number;
  logicalDiskSpaceCleanForciblyThreshold: number;
  /**
   * Milliseconds between two searches for old files, files removed in one search, and the pause in ms after each removed file.
   */
  cleanResourceInterval: number;
  deleteFileBatchMax: number;
  deleteCommitLogFilesInterval: number;
  deleteConsumeQueueFilesInterval: number;
  /** Milliseconds for which a reader may keep an expired file, and until a file that could not be removed is tried again. */
  destroyMapedFileIntervalForcibly: number;
  redeleteHangedFileInterval: number;
  /** Fraction of the partition at which sends are refused; null: `diskSpaceWarningLevelRatio` decides. */
  gantryDiskFullRatio: number | null;
  /**
   * What a start does with a damaged record that was durable: refuse to start, cut the log there, or put a marked record in its
   * place.
   */
  gantryDamagedRecord: DamagedRecordPolicy;
  /** Sends are refused when so many bytes wait for dispatch. */
  gantryMaxDispatchBehindBytes: number;
  /**
   * With more queues than this, a start does not read the files of queues that are known to be durable. It believes their saved
   * ends.
   */
  gantryQueuesLookedAt: number;
  /** Bytes of the cache for reads of older messages from disk. */
  gantryReadCacheBytes: number;
  /** Bytes that may be requested from the disk at the same time for reads of older messages. */
  gantryColdReadBytesInFlight: number;
  /** Bytes a second that such reads may take while messages are being written; 0: no limit. */
  gantryColdReadBytesPerSecond: number;
}

/** RocketMQ's defaults (5.5.0), and Gantry's own where a comment above says so. */
export function defaultStoreConfig(storePathRootDir: string): MessageStoreConfig {
  return {
    storePathRootDir,
    storePathCommitLog: null,
    mappedFileSizeCommitLog: 1_073_741_824,
    mappedFileSizeConsumeQueue: 6_000_000,
    enableConsumeQueueExt: false,
    mappedFileSizeConsumeQueueExt: 50_331_648,
    mapperFileSizeBatchConsumeQueue: 13_800_000,
    enableLmq: false,
    enableMultiDispatch: false,
    enableLmqQuota: false,
    maxLmqConsumeQueueNum: 20_000,
    flushDiskType: 'ASYNC_FLUSH',
    brokerRole: 'ASYNC_MASTER',
    flushIntervalCommitLog: 500,
    flushCommitLogLeastPages: 4,
    flushCommitLogThoroughInterval: 10_000,
    flushCommitLogTimed: true,
    wakeFlushWhenPutMessage: false,
    flushIntervalConsumeQueue: 1000,
    flushConsumeQueueLeastPages: 2,
    flushConsumeQueueThoroughInterval: 60_000,
    gantrySegments: 'auto',
    writeWithoutMmap: false,
    transientStorePoolEnable: false,
    transientStorePoolSize: 5,
    fastFailIfNoBufferInStorePool: false,
    commitIntervalCommitLog: 200,
    commitCommitLogLeastPages: 4,
    commitCommitLogThoroughInterval: 200,
    wakeCommitWhenPutMessage: true,
    warmMapedFileEnable: false,
    flushLeastPagesWhenWarmMapedFile: 4096,
    syncFlushTimeout: 2500,
    slaveTimeout: 3000,
    enableControllerMode: false,
    enableDLegerCommitLog: false,
    dLegerGroup: null,
    dLegerPeers: null,
    dLegerSelfId: null,
    preferredLeaderId: null,
    storePathDLedgerCommitLog: null,
    storePathEpochFile: null,
    haListenPort: 10_912,
    haMasterAddress: null,
    haSendHeartbeatInterval: 5000,
    haHousekeepingInterval: 20_000,
    haTransferBatchSize: 32_768,
    haMaxGapNotInSync: 268_435_456,
    haMaxTimeSlaveNotCatchup: 15_000,
    gantryElectionWaitMillis: 20_000,
    gantryUncleanElections: false,
    haFlowControlEnable: false,
    maxHaTransferByteInSecond: 104_857_600,
    inSyncReplicas: 1,
    minInSyncReplicas: 1,
    enableAutoInSyncReplicas: false,
    allAckInSyncStateSet: false,
    syncFromLastFile: false,
    asyncLearner: false,
    osPageCacheBusyTimeOutMills: 1000,
    maxMessageSize: 4_194_304,
    autoMessageVersionOnTopicLen: true,
    enabledAppendPropCRC: false,
    forceVerifyPropCRC: false,
    checkCRCOnRecover: true,
    enableAcceleratedRecovery: false,
    enableBuildConsumeQueueConcurrently: false,
    readUnCommitted: false,
    messageIndexEnable: true,
    indexFileWriteEnable: true,
    indexFileReadEnable: true,
    ...DEFAULT_ROWS_CONFIG,
    ...DEFAULT_QUEUE_CONFIG,
    maxHashSlotNum: 5_000_000,
    maxIndexNum: 20_000_000,
    maxMsgsNumBatch: 64,
    defaultQueryMaxNum: 32,
    maxTransferBytesOnMessageInMemory: 262_144,
    maxTransferCountOnMessageInMemory: 32,
    maxTransferBytesOnMessageInDisk: 65_536,
    maxTransferCountOnMessageInDisk: 8,
    maxFilterMessageSize: 16_000,
    travelCqFileNumWhenGetMessage: 1,
    accessMessageInMemoryMaxRatio: 40,
    coldDataFlowControlEnable: false,
    accessMessageInMemoryHotRatio: 26,
    dataReadAheadEnable: true,
    messageDelayLevel: '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h',
    enableCompaction: true,
    compactionMappedFileSize: 104_857_600,
    compactionCqMappedFileSize: 10_485_760,
    compactionScheduleInternal: 900_000,
    compactionThreadNum: 6,
    maxOffsetMapSize: 104_857_600,
    fileReservedTime: 72,
    deleteWhen: '04',
    diskMaxUsedSpaceRatio: 75,
    diskSpaceCleanForciblyRatio: 85,
    diskSpaceWarningLevelRatio: 90,
    cleanFileForciblyEnable: true,
    replicasPerDiskPartition: 1,
    logicalDiskSpaceCleanForciblyThreshold: 0.8,
    cleanResourceInterval: 10_000,
    deleteFileBatchMax: 10,
    deleteCommitLogFilesInterval: 100,
    deleteConsumeQueueFilesInterval: 100,
    destroyMapedFileIntervalForcibly: 120_000,
    redeleteHangedFileInterval: 120_000,
    gantryDiskFullRatio: null,
    gantryDamagedRecord: 'refuse',
    gantryMaxDispatchBehindBytes: 256 * 1024 * 1024,
    gantryQueuesLookedAt: 1000,
    gantryReadCacheBytes: 16 * 1024 * 1024,
    gantryColdReadBytesInFlight: 512 * 1024,
    gantryColdReadBytesPerSecond: 64 * 1024 * 1024,
  };
}

/** Whether other brokers have a say in the confirm offset. */
export function isConfirmedByOthers(config: MessageStoreConfig): boolean {
  return config.enableControllerMode || config.enableDLegerCommitLog;
}

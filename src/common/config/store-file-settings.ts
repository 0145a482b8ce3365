// Settings of the store: where data lies, what is durable, and how bytes get into the files.

import { type Guard, must, mustBeEmpty } from './setting.ts';

const ONE_DIRECTORY = 'Gantry cannot spread the CommitLog over several directories yet';
const NAME_ONE = 'name one directory if the store is new, or keep RocketMQ for this broker';
const IF_NEW_STORE = 'remove this setting if the store is new, or keep RocketMQ for this broker';

export const FILES = {
  // Where data lies.
  storePathRootDir: {
    type: 'text',
    default: null,
    important: true,
    text: 'Directory in which the broker keeps all its data. Without a value it is store in the home directory, or gantry-data in the current directory if there is no configuration file.',
  },
  storePathCommitLog: {
    type: 'text',
    default: null,
    important: true,
    text: 'Directory for the messages themselves (the CommitLog). Without a value it is commitlog in storePathRootDir. Set it to put messages on a disk of their own.',
    guard: must((value) => typeof value !== 'string' || !value.includes(','), ONE_DIRECTORY, NAME_ONE) as Guard,
  },
  readOnlyCommitLogStorePaths: {
    type: 'text',
    default: null,
    text: 'Further directories with messages that are only read.',
    missing: 'The CommitLog lies in one directory.',
    guard: mustBeEmpty(ONE_DIRECTORY, IF_NEW_STORE) as Guard,
  },
  storePathDLedgerCommitLog: {
    type: 'text',
    default: null,
    important: true,
    text: 'Directory of the log of a DLedger group. Without a value it is dledger-ID/data in the store.',
  },
  storePathEpochFile: {
    type: 'text',
    default: null,
    important: true,
    text: 'File in which a broker with a controller notes when which master began.',
  },
  storePathBrokerIdentity: {
    type: 'text',
    default: null,
    important: true,
    config: 'broker',
    text: 'File in which a broker notes the number that a controller gave it.',
  },
  storeType: {
    type: 'text',
    default: 'default',
    important: true,
    text: 'Where consume queues are stored: default means files, defaultRocksDB means RocksDB.',
  },
  mappedFileSizeCommitLog: {
    type: 'int',
    default: 1_073_741_824,
    unit: 'bytes',
    min: 1024,
    text: 'Size of one CommitLog file. Choose it before the first start: an existing store opens only with the size that it was made with.',
  },
  mappedFileSizeConsumeQueue: {
    type: 'int',
    default: 6_000_000,
    unit: 'bytes',
    min: 20,
    text: 'Size of one file of a consume queue, rounded up to a multiple of 20. Choose it before the first start: an existing store opens only with the size that it was made with.',
  },

  // What is durable.
  flushDiskType: {
    type: ['ASYNC_FLUSH', 'SYNC_FLUSH'],
    default: 'ASYNC_FLUSH',
    important: true,
    text: 'When a producer gets its answer. ASYNC_FLUSH answers when the message is written, which is faster, but a power cut can lose the last messages. SYNC_FLUSH answers when the message is safe on disk.',
  },
  brokerRole: {
    type: ['ASYNC_MASTER', 'SYNC_MASTER', 'SLAVE'],
    default: 'ASYNC_MASTER',
    important: true,
    text: 'Role of this broker. A SLAVE copies the master of the same brokerName. A SYNC_MASTER answers a send when inSyncReplicas brokers have it; an ASYNC_MASTER waits for no slave. Naming a role opens haListenPort.',
  },
  flushIntervalCommitLog: {
    type: 'int',
    default: 500,
    unit: 'ms',
    min: 1,
    important: true,
    text: 'With ASYNC_FLUSH: time between two flushes of new messages to disk. A power cut can lose about as much.',
  },
  flushCommitLogLeastPages: {
    type: 'int',
    default: 4,
    unit: 'pages of 4 KiB',
    min: 0,
    text: 'With ASYNC_FLUSH: flush only if at least this much is new. After flushCommitLogThoroughInterval less is flushed too.',
  },
  flushCommitLogThoroughInterval: {
    type: 'int',
    default: 10_000,
    unit: 'ms',
    min: 0,
    text: 'With ASYNC_FLUSH: longest time that a message waits to be flushed to disk, however little is new.',
  },
  flushIntervalConsumeQueue: {
    type: 'int',
    default: 1000,
    unit: 'ms',
    min: 1,
    text: 'Time between two flushes of the consume queues. No message is lost with a queue: the next start builds it again from the CommitLog.',
  },
  flushConsumeQueueLeastPages: {
    type: 'int',
    default: 2,
    unit: 'pages of 4 KiB',
    min: 0,
    text: 'Flush a consume queue only if at least this much of it is new. 0 flushes every change. After flushConsumeQueueThoroughInterval less is flushed too.',
  },
  flushConsumeQueueThoroughInterval: {
    type: 'int',
    default: 60_000,
    unit: 'ms',
    min: 0,
    text: 'Longest time that a change of a consume queue waits to be flushed to disk, however little is new.',
  },
  syncFlushTimeout: {
    type: 'int',
    default: 2500,
    rocketmq: 5000,
    unit: 'ms',
    min: 1,
    text: 'With SYNC_FLUSH: how long a send waits for the disk before the producer is told FLUSH_DISK_TIMEOUT. Keep it below the send timeout of your producers, which is usually 3 seconds.',
  },
  flushCommitLogTimed: {
    type: 'bool',
    default: true,
    important: true,
    text: 'With ASYNC_FLUSH: flush only every flushIntervalCommitLog. With false, wakeFlushWhenPutMessage decides whether a new message starts a flush earlier.',
  },
  wakeFlushWhenPutMessage: {
    type: 'bool',
    default: false,
    important: true,
    text: 'With ASYNC_FLUSH: let a new message start a flush at once. It applies only if flushCommitLogTimed is off.',
  },
  enableRunningFlagsInFlush: {
    type: 'bool',
    default: false,
    important: true,
    unneeded: true,
    text: 'Whether RocketMQ refuses further messages after a failed flush. Gantry always does.',
  },
  putMessageTimeout: {
    type: 'int',
    default: 8000,
    unit: 'ms',
    unneeded: true,
    text: 'RocketMQ does not use this setting.',
  },

  // How bytes get into the files.
  gantrySegments: {
    type: ['auto', 'buffered', 'mapped'],
    default: 'auto',
    important: true,
    text: 'How messages get into the files. buffered collects them in memory and writes them together. mapped writes into mapped memory (Linux only, needs the package koffi). auto means buffered.',
  },
  writeWithoutMmap: {
    type: 'bool',
    default: false,
    important: true,
    text: 'Never use mapped memory for messages. It also turns transientStorePoolEnable off.',
  },
  transientStorePoolEnable: {
    type: 'bool',
    default: false,
    important: true,
    text: 'With ASYNC_FLUSH: answer a producer when the message is in memory, before it is written to a file. It is faster, but if the process is killed, the last messages are lost.',
  },
  transientStorePoolSize: {
    type: 'int',
    default: 5,
    unit: 'buffers',
    min: 2,
    text: 'How much may wait in memory with transientStorePoolEnable, counted in CommitLog files. Beyond it sends are refused.',
  },
  fastFailIfNoBufferInStorePool: {
    type: 'bool',
    default: false,
    text: 'If the memory of transientStorePoolEnable is full, refuse a send for good. With false the producer is told to try again.',
  },
  commitIntervalCommitLog: {
    type: 'int',
    default: 200,
    unit: 'ms',
    min: 1,
    important: true,
    text: 'With transientStorePoolEnable: time between two writes from memory to the files.',
  },
  commitCommitLogLeastPages: {
    type: 'int',
    default: 4,
    unit: 'pages of 4 KiB',
    min: 0,
    text: 'With transientStorePoolEnable: write only if at least this much is new. After commitCommitLogThoroughInterval less is written too.',
  },
  commitCommitLogThoroughInterval: {
    type: 'int',
    default: 200,
    unit: 'ms',
    min: 0,
    text: 'With transientStorePoolEnable: longest time that a message stays only in memory, however little is new.',
  },
  wakeCommitWhenPutMessage: {
    type: 'bool',
    default: true,
    important: true,
    text: 'With transientStorePoolEnable: let a new message start a write at once. With false it waits for commitIntervalCommitLog.',
  },
  warmMapedFileEnable: {
    type: 'bool',
    default: false,
    text: 'Fill each new CommitLog file with zeros before it is used, and keep it in memory. It evens out the time of sends, but costs extra writing.',
  },
  flushLeastPagesWhenWarmMapedFile: {
    type: 'int',
    default: 4096,
    unit: 'pages of 4 KiB',
    min: 1,
    text: 'With SYNC_FLUSH and warmMapedFileEnable: flush after this much of a new file has been filled with zeros.',
  },
} as const;

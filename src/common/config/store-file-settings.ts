// RocketMQ: MessageStoreConfig, where data lies, what is durable, and how bytes get into the files.

import { IF_NEW_STORE } from './advice.ts';
import { honoured, later, moot, must, mustBeEmpty, type Setting } from './setting.ts';

const ONE_DIRECTORY = 'Gantry cannot spread the CommitLog over several directories yet';
const NAME_ONE = 'name one directory if the store is new, or keep RocketMQ for this broker';

export const STORE_FILES: readonly Setting[] = [
  // Where data lies.
  honoured(
    'storePathRootDir',
    'text',
    null,
    '',
    'Directory in which the broker keeps all its data. Without a value it is store in the home directory, or gantry-data in the current directory if there is no configuration file.',
    { important: true },
  ),
  honoured(
    'storePathCommitLog',
    'text',
    null,
    '',
    'Directory for the messages themselves (the CommitLog). Without a value it is commitlog in storePathRootDir. Set it to put messages on a disk of their own.',
    {
      important: true,
      ...must((value) => typeof value !== 'string' || !value.includes(','), ONE_DIRECTORY, NAME_ONE),
    },
  ),
  later(
    'readOnlyCommitLogStorePaths',
    'text',
    null,
    '',
    'Further directories with messages that are only read.',
    mustBeEmpty(ONE_DIRECTORY, IF_NEW_STORE),
  ),
  honoured(
    'storePathDLedgerCommitLog',
    'text',
    null,
    '',
    'Directory of the log of a DLedger group. Without a value it is dledger-ID/data in the store.',
    {
      important: true,
    },
  ),
  honoured(
    'storePathEpochFile',
    'text',
    null,
    '',
    'File in which a broker with a controller notes when which master began.',
    { important: true },
  ),
  honoured(
    'storePathBrokerIdentity',
    'text',
    null,
    '',
    'File in which a broker notes the number that a controller gave it.',
    {
      important: true,
    },
  ),
  honoured(
    'storeType',
    'text',
    'default',
    '',
    'Where consume queues are stored: default means files, defaultRocksDB means RocksDB.',
    {
      important: true,
    },
  ),
  honoured(
    'mappedFileSizeCommitLog',
    'int',
    1_073_741_824,
    'bytes',
    'Size of one CommitLog file. Choose it before the first start: an existing store opens only with the size that it was made with.',
    { min: 1024 },
  ),
  honoured(
    'mappedFileSizeConsumeQueue',
    'int',
    6_000_000,
    'bytes',
    'Size of one file of a consume queue, rounded up to a multiple of 20. Choose it before the first start: an existing store opens only with the size that it was made with.',
    { min: 20 },
  ),

  // What is durable.
  honoured(
    'flushDiskType',
    ['ASYNC_FLUSH', 'SYNC_FLUSH'],
    'ASYNC_FLUSH',
    '',
    'When a producer gets its answer. ASYNC_FLUSH answers when the message is written, which is faster, but a power cut can lose the last messages. SYNC_FLUSH answers when the message is safe on disk.',
    { important: true },
  ),
  honoured(
    'brokerRole',
    ['ASYNC_MASTER', 'SYNC_MASTER', 'SLAVE'],
    'ASYNC_MASTER',
    '',
    'Role of this broker. A SLAVE copies the master of the same brokerName. A SYNC_MASTER answers a send when inSyncReplicas brokers have it; an ASYNC_MASTER waits for no slave. Naming a role opens haListenPort.',
    { important: true },
  ),
  honoured(
    'flushIntervalCommitLog',
    'int',
    500,
    'ms',
    'With ASYNC_FLUSH: time between two flushes of new messages to disk. A power cut can lose about as much.',
    {
      min: 1,
      important: true,
    },
  ),
  honoured(
    'flushCommitLogLeastPages',
    'int',
    4,
    'pages of 4 KiB',
    'With ASYNC_FLUSH: flush only if at least this much is new. After flushCommitLogThoroughInterval less is flushed too.',
    { min: 0 },
  ),
  honoured(
    'flushCommitLogThoroughInterval',
    'int',
    10_000,
    'ms',
    'With ASYNC_FLUSH: longest time that a message waits to be flushed to disk, however little is new.',
    {
      min: 0,
    },
  ),
  honoured(
    'flushIntervalConsumeQueue',
    'int',
    1000,
    'ms',
    'Time between two flushes of the consume queues. No message is lost with a queue: the next start builds it again from the CommitLog.',
    { min: 1 },
  ),
  honoured(
    'flushConsumeQueueLeastPages',
    'int',
    2,
    'pages of 4 KiB',
    'Flush a consume queue only if at least this much of it is new. 0 flushes every change. After flushConsumeQueueThoroughInterval less is flushed too.',
    {
      min: 0,
    },
  ),
  honoured(
    'flushConsumeQueueThoroughInterval',
    'int',
    60_000,
    'ms',
    'Longest time that a change of a consume queue waits to be flushed to disk, however little is new.',
    {
      min: 0,
    },
  ),
  honoured(
    'syncFlushTimeout',
    'int',
    2500,
    'ms',
    'With SYNC_FLUSH: how long a send waits for the disk before the producer is told FLUSH_DISK_TIMEOUT. Keep it below the send timeout of your producers, which is usually 3 seconds.',
    { rocketmq: 5000, min: 1 },
  ),
  honoured(
    'flushCommitLogTimed',
    'bool',
    true,
    '',
    'With ASYNC_FLUSH: flush only every flushIntervalCommitLog. With false, wakeFlushWhenPutMessage decides whether a new message starts a flush earlier.',
    { important: true },
  ),
  honoured(
    'wakeFlushWhenPutMessage',
    'bool',
    false,
    '',
    'With ASYNC_FLUSH: let a new message start a flush at once. It applies only if flushCommitLogTimed is off.',
    { important: true },
  ),
  moot(
    'enableRunningFlagsInFlush',
    'bool',
    false,
    '',
    'Whether RocketMQ refuses further messages after a failed flush. Gantry always does.',
    {
      important: true,
    },
  ),
  moot('putMessageTimeout', 'int', 8000, 'ms', 'RocketMQ does not use this setting.'),

  // How bytes get into the files.
  honoured(
    'gantrySegments',
    ['auto', 'buffered', 'mapped'],
    'auto',
    '',
    'How messages get into the files. buffered collects them in memory and writes them together. mapped writes into mapped memory (Linux only, needs the package koffi). auto takes what is faster with your flushDiskType.',
    { important: true },
  ),
  honoured(
    'writeWithoutMmap',
    'bool',
    false,
    '',
    'Never use mapped memory for messages. It also turns transientStorePoolEnable off.',
    { important: true },
  ),
  honoured(
    'transientStorePoolEnable',
    'bool',
    false,
    '',
    'With ASYNC_FLUSH: answer a producer when the message is in memory, before it is written to a file. It is faster, but if the process is killed, the last messages are lost.',
    { important: true },
  ),
  honoured(
    'transientStorePoolSize',
    'int',
    5,
    'buffers',
    'How much may wait in memory with transientStorePoolEnable, counted in CommitLog files. Beyond it sends are refused.',
    { min: 2 },
  ),
  honoured(
    'fastFailIfNoBufferInStorePool',
    'bool',
    false,
    '',
    'If the memory of transientStorePoolEnable is full, refuse a send for good. With false the producer is told to try again.',
  ),
  honoured(
    'commitIntervalCommitLog',
    'int',
    200,
    'ms',
    'With transientStorePoolEnable: time between two writes from memory to the files.',
    {
      min: 1,
      important: true,
    },
  ),
  honoured(
    'commitCommitLogLeastPages',
    'int',
    4,
    'pages of 4 KiB',
    'With transientStorePoolEnable: write only if at least this much is new. After commitCommitLogThoroughInterval less is written too.',
    { min: 0 },
  ),
  honoured(
    'commitCommitLogThoroughInterval',
    'int',
    200,
    'ms',
    'With transientStorePoolEnable: longest time that a message stays only in memory, however little is new.',
    {
      min: 0,
    },
  ),
  honoured(
    'wakeCommitWhenPutMessage',
    'bool',
    true,
    '',
    'With transientStorePoolEnable: let a new message start a write at once. With false it waits for commitIntervalCommitLog.',
    {
      important: true,
    },
  ),
  honoured(
    'warmMapedFileEnable',
    'bool',
    false,
    '',
    'Fill each new CommitLog file with zeros before it is used, and keep it in memory. It evens out the time of sends, but costs extra writing.',
  ),
  honoured(
    'flushLeastPagesWhenWarmMapedFile',
    'int',
    4096,
    'pages of 4 KiB',
    'With SYNC_FLUSH and warmMapedFileEnable: flush after this much of a new file has been filled with zeros.',
    { min: 1 },
  ),
];

// The store's table has every key of RocketMQ 5.5.0's MessageStoreConfig, and Gantry's own. The basics come first.

import { JAVA_ONLY_STORE } from './java-only-store.ts';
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

  // Settings for Java's threads, locks and mapped memory.
  sharedByteBufferNum: {
    type: 'int',
    default: 16,
    unit: 'buffers',
    unneeded: true,
    text: 'Number of memory buffers that RocketMQ writes messages with.',
  },
  enableBuildConsumeQueueConcurrently: {
    type: 'bool',
    default: false,
    text: 'Let two threads parse the log if a start must scan much of it. Unlike in RocketMQ, it changes nothing while the broker runs: new messages always reach their queues on the main thread. On two cores it took more CPU and saved no time.',
  },
  dispatchFromSenderThread: {
    type: 'bool',
    default: false,
    important: true,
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
    typeof JAVA_ONLY_STORE,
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
  JAVA_ONLY_STORE,
);

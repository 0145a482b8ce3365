// Settings of the store: the kinds of ConsumeQueues, in files and in RocksDB.

import { type Guard, must } from './setting.ts';

export const QUEUES = {
  // Other consume queues.
  enableConsumeQueueExt: {
    type: 'bool',
    default: false,
    text: 'Store more about each message next to its consume queue, in consumequeue_ext. It is needed for enableCalcFilterBitMap.',
  },
  mappedFileSizeConsumeQueueExt: {
    type: 'int',
    default: 50_331_648,
    unit: 'bytes',
    min: 24,
    fixed: true,
    text: 'Size of one file in consumequeue_ext (see enableConsumeQueueExt). Choose it before the first start: existing files fit only the size that they were made with.',
  },
  mapperFileSizeBatchConsumeQueue: {
    type: 'int',
    default: 13_800_000,
    unit: 'bytes',
    min: 46,
    fixed: true,
    text: 'Size of one queue file of a topic with queue.type=BatchCQ. It must be a multiple of 46. Choose it before the first start: existing files fit only the size that they were made with.',
    guard: must(
      (value) => Number(value) % 46 === 0,
      'each entry of such a queue has 46 bytes',
      'use a multiple of 46',
    ) as Guard,
  },
  enableLmq: {
    type: 'bool',
    default: false,
    text: "Support light queues: a message can appear in further queues that its producer names, as RocketMQ's MQTT gateway does. It needs enableMultiDispatch too. Consumer offsets are kept when it is turned on or off.",
  },
  enableMultiDispatch: {
    type: 'bool',
    default: false,
    text: 'Fill the light queues that producers name in their messages. It needs enableLmq too.',
  },
  maxLmqConsumeQueueNum: {
    type: 'int',
    default: 20_000,
    unit: 'queues',
    min: 0,
    live: true,
    text: 'Largest number of light queues. It applies only if enableLmqQuota is on.',
  },
  enableLmqQuota: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Refuse a send that would create more light queues than maxLmqConsumeQueueNum.',
  },
  travelCqFileNumWhenGetMessage: {
    type: 'int',
    default: 1,
    unit: 'files',
    min: 0,
    live: true,
    text: 'How many files of a consume queue one pull may search for messages that its filter wants. The limit maxFilterMessageSize applies too.',
  },
  maxConsumeQueueScan: {
    type: 'int',
    default: 20_000,
    unit: 'units',
    live: true,
    text: 'How many queue entries are looked at before the number of unread messages is estimated. For a tag filter, Gantry counts further unless this or sampleCountThreshold is set.',
  },
  sampleCountThreshold: {
    type: 'int',
    default: 5000,
    unit: 'units',
    live: true,
    text: 'How many matching messages are counted before the number of unread messages is estimated. For a tag filter, Gantry counts further unless this or maxConsumeQueueScan is set.',
  },

  // RocksDB.
  rocksdbCQDoubleWriteEnable: {
    type: 'bool',
    default: false,
    text: 'Whether consume queues are stored twice, in files and in RocksDB.',
  },
  combineCQLoadingCQTypes: {
    type: 'text',
    public: true,
    default: 'default;defaultRocksDB',
    text: 'Which kinds of consume queue are loaded if they are stored twice.',
  },
  combineCQPreferCQType: {
    type: 'text',
    public: true,
    default: 'default',
    text: 'Which kind of consume queue is read if they are stored twice.',
  },
  combineAssignOffsetCQType: {
    type: 'text',
    public: true,
    default: 'default',
    text: 'Which kind of consume queue gives new messages their offsets if they are stored twice.',
  },
  combineCQEnableCheckSelf: {
    type: 'bool',
    default: false,
    text: 'Whether consume queues that are stored twice are compared every 10 minutes.',
  },
  combineCQMaxExtraSearchCommitLogFiles: {
    type: 'int',
    default: 3,
    unit: 'files',
    text: 'How many more CommitLog files a start searches to make consume queues equal that are stored twice.',
    unneeded:
      'No search is needed at startup: entries that one of the two queue stores lacks are filled in while the broker runs.',
  },
  combineCQUseRocksdbForLmq: { type: 'bool', default: false, text: 'Whether light queues are stored in RocksDB only.' },
} as const;

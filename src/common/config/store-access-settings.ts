// RocketMQ: MessageStoreConfig, the settings for puts and for reads by offset and key.

import { honoured, moot, type Setting } from './setting.ts';

export const STORE_PUTS_AND_READS: readonly Setting[] = [
  // What a put may carry, and when it is refused.
  honoured(
    'maxMessageSize',
    'int',
    4_194_304,
    'bytes',
    'Largest message body, and largest batch of messages. Larger ones are refused.',
    {
      min: 1,
      live: true,
    },
  ),
  honoured(
    'osPageCacheBusyTimeOutMills',
    'long',
    1000,
    'ms',
    'How long writing a message may take before the disk counts as overloaded. Until it has caught up, further sends are refused.',
    { min: 1 },
  ),
  honoured(
    'autoMessageVersionOnTopicLen',
    'bool',
    true,
    '',
    'Allow topic names longer than 127 bytes. Their messages use a newer record format, which old versions of RocketMQ cannot read. With false such names are refused.',
  ),
  honoured('enabledAppendPropCRC', 'bool', false, '', 'Store a checksum over the properties of each message.'),
  honoured(
    'forceVerifyPropCRC',
    'bool',
    false,
    '',
    'Check the checksum over the properties of messages. It needs messages that were stored with enabledAppendPropCRC.',
  ),
  honoured(
    'messageDelayLevel',
    'text',
    '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h',
    '',
    'Delays of the delay levels, beginning with level 1. Each is a number with s, m, h or d, and a space separates two. Change it only while no delayed messages are waiting.',
  ),
  moot('maxTopicLength', 'int', 127, 'bytes', 'RocketMQ does not use this setting any more.'),
  moot('putMsgIndexHightWater', 'int', 600_000, '', 'RocketMQ does not use this setting.'),
  moot('maxAsyncPutMessageRequests', 'int', 5000, '', 'RocketMQ does not use this setting.'),
  honoured(
    'gantryDiskFullRatio',
    'double',
    null,
    'fraction',
    'How full the disk may be, from 0 to 1, before sends are refused. Reads go on. Without a value diskSpaceWarningLevelRatio counts, which cannot be above 90 %. Set it to use more of a large disk.',
    { min: 0.01, max: 1 },
  ),
  honoured(
    'gantryDamagedRecord',
    ['refuse', 'cut', 'skip'],
    'refuse',
    '',
    'What a start does if it finds a damaged message that had been safe on disk. refuse stops with an error. cut removes this message and all later ones, as RocketMQ does. skip leaves out only the damaged one.',
  ),
  honoured(
    'gantryMaxDispatchBehindBytes',
    'long',
    268_435_456,
    'bytes',
    'How far the consume queues and the index may be behind the stored messages. Beyond it sends are refused until they have caught up.',
    { min: 1_048_576 },
  ),

  // Reading.
  honoured(
    'maxTransferBytesOnMessageInMemory',
    'int',
    262_144,
    'bytes',
    'Largest answer to a pull of new messages, which are still in memory.',
    {
      min: 1,
      important: true,
    },
  ),
  honoured(
    'maxTransferCountOnMessageInMemory',
    'int',
    32,
    'messages',
    'Most messages in the answer to a pull of new messages, which are still in memory.',
    {
      min: 1,
      important: true,
    },
  ),
  honoured(
    'maxTransferBytesOnMessageInDisk',
    'int',
    65_536,
    'bytes',
    'Largest answer to a pull of old messages, which must be read from disk.',
    {
      min: 1,
      important: true,
    },
  ),
  honoured(
    'maxTransferCountOnMessageInDisk',
    'int',
    8,
    'messages',
    'Most messages in the answer to a pull of old messages, which must be read from disk.',
    {
      min: 1,
      important: true,
    },
  ),
  honoured(
    'accessMessageInMemoryMaxRatio',
    'int',
    40,
    '% of memory',
    "How much of the machine's memory the newest messages are expected to fill. Older messages count as old for the limits maxTransferBytesOnMessageInDisk and maxTransferCountOnMessageInDisk.",
    { min: 0, max: 100, important: true },
  ),
  honoured(
    'maxFilterMessageSize',
    'int',
    16_000,
    'bytes',
    'How far one pull searches for messages that its filter wants. Each message counts 20 bytes, so 16000 means 800 messages.',
    { min: 20 },
  ),
  honoured(
    'readUnCommitted',
    'bool',
    false,
    '',
    'Let consumers read messages before they are safe on disk. After a power cut a consumer may then have seen messages that no longer exist.',
  ),
  honoured(
    'gantryReadCacheBytes',
    'long',
    16_777_216,
    'bytes',
    'Memory for old messages that were read from disk. Raise it if many consumers read old messages.',
    {
      min: 1_048_576,
    },
  ),
  honoured(
    'gantryColdReadBytesInFlight',
    'long',
    524_288,
    'bytes',
    'How much may be read from disk at the same time for consumers of old messages. A lower value protects sends.',
    { min: 65_536 },
  ),
  honoured(
    'gantryColdReadBytesPerSecond',
    'long',
    67_108_864,
    'bytes a second',
    'How much per second may be read from disk for consumers of old messages while producers send. It protects sends. 0 means no limit.',
    { min: 0 },
  ),

  // Look-up by key.
  honoured(
    'messageIndexEnable',
    'bool',
    true,
    '',
    'Keep an index, so that messages can be found by key. With false searches by key find nothing new, and less is written.',
    {
      important: true,
    },
  ),
  honoured(
    'indexFileWriteEnable',
    'bool',
    true,
    '',
    'Add new messages to the index files. With false only older messages can be found by key.',
  ),
  honoured('indexFileReadEnable', 'bool', true, '', 'Search the index files when somebody looks for a message by key.'),
  honoured(
    'maxHashSlotNum',
    'int',
    5_000_000,
    'slots',
    'Number of hash slots in one index file. Choose it before the first start: existing index files fit only the number that they were made with.',
    {
      min: 1,
    },
  ),
  honoured(
    'maxIndexNum',
    'int',
    20_000_000,
    'entries',
    'Number of entries in one index file. Choose it before the first start: existing index files fit only the number that they were made with.',
    {
      min: 2,
    },
  ),
  honoured('maxMsgsNumBatch', 'int', 64, 'messages', 'Most messages in the answer to a search by key.', { min: 1 }),
  honoured(
    'defaultQueryMaxNum',
    'int',
    32,
    'messages',
    'Number of messages in the answer to a search by key if the request does not name one.',
    {
      min: 1,
    },
  ),
  moot(
    'messageIndexSafe',
    'bool',
    false,
    '',
    'Whether RocketMQ also checks the index after a crash. Gantry always does.',
    { important: true },
  ),
];

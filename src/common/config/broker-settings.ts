// The broker's table has every key of RocketMQ 5.5.0's BrokerConfig, and Gantry's own. The basics come first.

import { BASICS } from './broker-basic-settings.ts';
import { SENDS_AND_PULLS } from './broker-client-settings.ts';
import { LITE_TOPICS } from './broker-lite-settings.ts';
import { METRICS_EXPORT, STATISTICS } from './broker-metrics-settings.ts';
import { POP } from './broker-pop-settings.ts';
import { ROLES } from './broker-role-settings.ts';
import { TRANSACTIONS } from './broker-transaction-settings.ts';
import { BUCKET } from './bucket-settings.ts';
import { JAVA_ONLY_BROKER } from './java-only-servers.ts';
import { type SettingTable, table } from './setting.ts';
import { JAVA_ONLY_TIER, TIER } from './tier-settings.ts';

const OTHERS = {
  // Limits on runtime changes, where new groups start reading, and message type checks.
  configBlackList: {
    type: 'text',
    public: true,
    default: 'configBlackList;brokerConfigPath',
    text: 'Settings that no command may change while the server runs. Separate them with a semicolon.',
  },
  gantryYoungQueueFromZero: {
    type: 'bool',
    default: true,
    live: true,
    text: 'Let a new consumer group begin with the first message of a young queue, even if the group asked for new messages only. A queue is young while its very first message still exists and is recent. RocketMQ does the same. With false a group that pulls begins where it asked to, even if it is the first group of its topic.',
  },

  gantryTopicMessageTypeCheck: {
    type: 'bool',
    default: false,
    live: true,
    text: "Refuse a message whose type does not fit the message.type of its topic, as RocketMQ's proxy does. Types are NORMAL, FIFO, DELAY, TRANSACTION, PRIORITY and LITE.",
  },

  // Sends that come twice.
  gantrySendDeduplicationEnable: {
    type: 'bool',
    default: false,
    text: 'Make sends idempotent: store a message only once if a producer sends it twice, as after a timeout. The second send is answered with the position of the first. The members of one batch are not compared with each other. A repeated transactional message has a half message of its own. Once either is committed, the next round of checks ends the other. A delayed message is forgotten once it is recalled or cancelled. The files of the store stay the same. A start takes longer, because it reads the messages of the last gantrySendDeduplicationWindowMs.',
  },
  gantrySendDeduplicationKey: {
    type: ['UNIQ_KEY', 'KEYS'],
    default: 'UNIQ_KEY',
    text: 'How gantrySendDeduplicationEnable recognises a repeated message. UNIQ_KEY compares the id that the client gives each message and keeps when it tries again, and also its body, tag, keys and user properties. KEYS compares the keys that the application sets, in all topics, and misses a repeat that is sent to another broker. Prefer a deduplication id to it.',
  },
  gantrySendDeduplicationWindowMs: {
    type: 'long',
    default: 600_000,
    unit: 'ms',
    min: 1,
    text: 'How long a broker remembers a deduplication id, and with gantrySendDeduplicationEnable every message. A repetition after this time is stored again. For a transactional message, the time counts from its born timestamp, and not from its commit.',
  },
  gantryConnectionMemoryBytes: {
    type: 'long',
    default: 0,
    unit: 'bytes',
    min: 0,
    text: 'Memory for long answers that are being read or sent, and as much again for long requests. Consumers and producers wait while it is used up. With 0 it is a tenth of the memory of the machine or container, from 8 to 48 MiB.',
  },
  gantryConnectionStallMillis: {
    type: 'int',
    default: 5000,
    unit: 'ms',
    min: 1000,
    text: 'Keeps a stalled client from holding the memory of gantryConnectionMemoryBytes while other connections wait for it. Such a connection is closed if it has transferred no bytes for this long, or has not finished a single request in twelve times as long.',
  },
  gantrySendDeduplicationMaxBytes: {
    type: 'long',
    default: 67_108_864,
    unit: 'bytes',
    min: 1_048_576,
    text: 'Memory for deduplication ids and gantrySendDeduplicationEnable. A message takes about 75 bytes. If the memory is full, the oldest messages are forgotten first. Unless it is set, it is at most an eighth of the memory of the machine or container.',
  },

  // Cold data.
  cgColdReadThreshold: {
    type: 'long',
    default: 3_145_728,
    unit: 'bytes in 5 s',
    min: 0,
    live: true,
    text: 'How much old data one consumer group may read in 5 seconds. It applies only if coldDataFlowControlEnable is on. A command can set another limit for a group.',
  },
  globalColdReadThreshold: {
    type: 'long',
    default: 104_857_600,
    unit: 'bytes in 5 s',
    min: 0,
    live: true,
    text: 'How much old data all consumer groups together may read in 5 seconds. It applies only if coldDataFlowControlEnable is on.',
  },
  coldCtrStrategyEnable: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Adjust the limits for reading old data by themselves, depending on how much all groups read. It applies only if coldDataFlowControlEnable is on.',
  },
  usePIDColdCtrStrategy: {
    type: 'bool',
    default: true,
    live: true,
    text: 'Base the adjustment of coldCtrStrategyEnable on the last 50 seconds. With false only the last 5 seconds count.',
  },
} as const;

export const BROKER_SETTINGS: SettingTable<
  [
    typeof BASICS,
    typeof SENDS_AND_PULLS,
    typeof ROLES,
    typeof POP,
    typeof TRANSACTIONS,
    typeof LITE_TOPICS,
    typeof STATISTICS,
    typeof METRICS_EXPORT,
    typeof BUCKET,
    typeof TIER,
    typeof JAVA_ONLY_TIER,
    typeof OTHERS,
    typeof JAVA_ONLY_BROKER,
  ]
> = table(
  'broker',
  BASICS,
  SENDS_AND_PULLS,
  ROLES,
  POP,
  TRANSACTIONS,
  LITE_TOPICS,
  STATISTICS,
  METRICS_EXPORT,
  BUCKET,
  TIER,
  JAVA_ONLY_TIER,
  OTHERS,
  JAVA_ONLY_BROKER,
);

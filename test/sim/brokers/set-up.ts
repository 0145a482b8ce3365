// Draws the set-up of a history from its seed: the kind of group, its settings, and the features that clients use.
//
// What a seed draws:
//
// - servers: one broker, a pair with fixed roles, three brokers under one or three controllers, or a DLedger group of
//   three or five; one to three name servers; addresses or host names; whether the group grows out of one broker.
// - durability: `SYNC_FLUSH`, or `ASYNC_FLUSH` with or without power failures; replicas that a send waits for, or
//   asynchronous ones.
// - settings: a bucket with its provider and retention, a Java tier, access control, and short timeouts or those of
//   `gantry cluster init`. Half of the seeds also turn on options that clients must not notice, such as mapped
//   segments, or queues in RocksDB, whose engine is simulated with the disk.
// - features: plain queues, and about three of the others in the model.
// - variants with an episode of their own: an action just before a failover, a pair whose slave acts as master beside
//   a second master, and consumers that fail while disks stall or are full.
// - odds: a weight for each kind of fault, which is zero for many; how dense and how long faults are; how many aim at
//   the master.
// - episodes: a storm, and one to five others (history.ts).
//
// Half of the seeds of `--brokers` draw tiny limits for answers and caches. In about a quarter of the pairs the slave
// acts as master beside a second master. `--mode pair --draws "acts as master"` runs only those.

import type { KeyLimits } from '../../../src/broker/consume/by-key/key-queue.ts';
import { FAILOVER_TIMES, type SettingTexts } from '../../../src/common/config/index.ts';
import type { Random } from '../../../src/common/index.ts';

export const MODES = ['controller', 'dledger', 'pair', 'single'] as const;
export type Mode = (typeof MODES)[number];

/** What clients may do beside sending to plain queues. Each is a part of the model. */
const FEATURE_NAMES = [
  'readers',
  'deletions',
  'deliveries',
  'compacted',
  'pops',
  'ordered pops',
  'progress',
  'tables',
  'fates',
  'batches',
  'queue locks',
  'quotas',
  'proxy',
] as const;
/** These are drawn after the rest of a set-up. */
const LATE_FEATURE_NAMES = ['purges', 'deduplication ids'] as const;
export type FeatureName = (typeof FEATURE_NAMES | typeof LATE_FEATURE_NAMES)[number];

export const BROKER_NAME = 'broker-a';
export const ADDED_NAME = 'broker-b';
export const CLUSTER_NAME = 'DefaultCluster';
export const STORE = '/data/store';
export const HOUR_MS = 3_600_000;
export const ADMIN = { accessKey: 'admin', secretKey: 'admin-password' } as const;
export const LOG_FILE_BYTES = 16_384;
export const BUCKET_LAG_MS = 1000;
/** No history lasts this long. */
export const LONG_KEEP_HOURS = 720;
/** Within this time, progress is saved and has reached every copy. */
export const SETTLE_MS = 1300;
/** A slave acts as master this long after the master's end. A name server drops a silent master only at a scan. */
export const MAX_TAKE_OVER_MS = 20_000;
/** A wall clock is at most this far from the true time. */
export const MAX_SKEW_MS = 400;

export interface SetUp {
  readonly mode: Mode;
  readonly brokers: number;
  readonly controllers: number;
  readonly nameServers: number;
  /** Whether the settings give servers by host name, so that any of them can return with another address. */
  readonly hasNames: boolean;
  /** A socket is full when its peer has yet to read this many bytes. */
  readonly socketBytes: number;
  /** Whether heartbeats and timeouts are those of `gantry cluster init`. Otherwise they are shorter. */
  readonly hasRealTimes: boolean;
  readonly features: readonly FeatureName[];
  /** Whether the history begins with one plain broker, to which the others are added. */
  readonly grows: boolean;
  /** Whether that broker takes over a store from Java, with old messages in a tier. */
  readonly hasTier: boolean;
  readonly hasBucket: boolean;
  /** Whether the log expires in the bucket during a history. A topic that is kept longer is then repacked. */
  readonly bucketExpires: boolean;
  readonly hasUsers: boolean;
  /** Otherwise processes are only killed, and disks don't fail. */
  readonly hasPowerCuts: boolean;
  /** Whether a send to a group is answered only when a second member has it. */
  readonly waitsForReplicas: boolean;
  /** Whether a fault may take acknowledged messages: a power cut under ASYNC_FLUSH, or a failover to a late replica. */
  readonly mayLose: boolean;
  /** Elections survive the rollback of a disk to a snapshot only if the members wait for each other without limit. */
  readonly waitsForEver: boolean;
  /** A message must be readable for this long. */
  readonly keepMs: number;
  /** What all brokers share, whatever their group is. */
  readonly settings: SettingTexts;
  readonly keyLimits?: KeyLimits;
  /** Whether the history has an action on jobs just before a failover. */
  readonly hasLateAction?: boolean;
  /** Whether the slave of a pair acts as master. The cluster then has a second master, which takes its messages. */
  readonly hasActingMaster?: boolean;
  /** Whether the history ends with consumers that fail while disks stall or are full. */
  readonly hasDiskTroubles?: boolean;
  /** These replace any other value, also those with which nothing is lost. */
  readonly overrides?: { readonly broker: SettingTexts; readonly controller: SettingTexts };
}

/** Small files, so that they fill up and expire, and short periods, because simulated seconds are what a seed costs. */
const SMALL_AND_QUICK = {
  mappedFileSizeCommitLog: LOG_FILE_BYTES,
  maxMessageSize: 8192,
  mappedFileSizeConsumeQueue: 20 * 50,
  mapperFileSizeBatchConsumeQueue: 46 * 10,
  mappedFileSizeTimerLog: 52 * 100,
  compactionMappedFileSize: 16_384,
  compactionCqMappedFileSize: 46 * 50,
  maxHashSlotNum: 16,
  maxIndexNum: 200,
  reviveQueueNum: 2,
  deleteWhen: Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).join(';'),
  cleanResourceInterval: 1000,
  flushConsumerOffsetInterval: 1000,
  flushDelayOffsetInterval: 1000,
  transactionTimeOut: 1000,
  transactionCheckInterval: 2000,
  timerMaxDelaySec: 5 * 86_400,
  transactionOpBatchInterval: 500,
  transactionCheckMax: 1000,
  gantrySlaveSyncInterval: 1000,
};

/** With these, short faults cause elections. */
const SHORT_TIMES = {
  brokerHeartbeatInterval: 400,
  controllerHeartBeatTimeoutMills: 1500,
  gantryDLedgerElectionTimeoutMillis: 1500,
  haSendHeartbeatInterval: 400,
  haHousekeepingInterval: 2000,
  haMaxTimeSlaveNotCatchup: 1500,
  slaveTimeout: 1000,
  syncBrokerMetadataPeriod: 1000,
  checkSyncStateSetPeriod: 1000,
};

const FEATURES = {
  autoCreateTopicEnable: false,
  autoCreateSubscriptionGroup: false,
  recallMessageEnable: true,
  slaveReadEnable: true,
  enableLmq: true,
  enableMultiDispatch: true,
};

export const TIER: SettingTexts = {
  messageStorePlugIn: 'org.apache.rocketmq.tieredstore.TieredMessageStore',
  tieredBackendServiceProvider: 'org.apache.rocketmq.tieredstore.provider.PosixFileSegment',
  tieredStoreFilePath: '/data/tier',
  tieredStoreIndexFileMaxHashSlotNum: '50',
};

/** Brokers and controllers know these users. With the inner one, a controller requires signatures. */
export const LOGINS: SettingTexts = {
  initAuthenticationUser: JSON.stringify({ username: ADMIN.accessKey, password: ADMIN.secretKey }),
  innerClientAuthenticationCredentials: JSON.stringify({ accessKey: 'cluster', secretKey: 'cluster-password' }),
};

const USERS = {
  authenticationEnabled: true,
  authorizationEnabled: true,
  ...LOGINS,
};

export function drawSetUp(mode: Mode, random: Random, fixed: Partial<SetUp> = {}): SetUp {
  const oneIn = (n: number): boolean => random.int(n) === 0;
  const isGroup = mode !== 'single';
  const { grows = isGroup && oneIn(6), hasBucket = oneIn(3), hasUsers = oneIn(5) } = fixed;
  const { hasRealTimes = (mode === 'controller' || mode === 'dledger') && oneIn(3), mayLose = oneIn(isGroup ? 4 : 2) } =
    fixed;
  const hasTier = grows ? oneIn(2) : !isGroup && oneIn(6);
  const waitsForReplicas = !(mayLose && (mode === 'controller' || mode === 'pair') && oneIn(2));
  const syncs = mayLose ? !waitsForReplicas && oneIn(2) : !oneIn(6);
  const waitsForEver = !mayLose && oneIn(4);
  const bucketExpires = hasBucket && oneIn(2);
  const keepHours = hasBucket && !bucketExpires ? LONG_KEEP_HOURS : 72;
  const settings = {
    ...SMALL_AND_QUICK,
    ...(hasRealTimes ? FAILOVER_TIMES.broker : SHORT_TIMES),
    ...FEATURES,
    ...(hasUsers && USERS),
    ...(hasTier && TIER),
    ...(hasBucket && {
      gantryBucket: 's3://backups/broker-a',
      gantryBucketMaxLagMillis: BUCKET_LAG_MS,
      gantryBucketReservedHours: keepHours,
      gantryBucketScrubRequestsPerHour: 18_000,
    }),
    // Otherwise a full disk removes files that have not expired.
    cleanFileForciblyEnable: false,
    fileReservedTime: hasBucket ? 2 : keepHours,
    flushDiskType: syncs ? 'SYNC_FLUSH' : 'ASYNC_FLUSH',
    // A short wait makes elections without a member likely. A pair has none, so it keeps the default.
    gantryElectionWaitMillis: waitsForEver ? -1 : mode === 'pair' ? 20_000 : 2000,
    gantrySelfRepair: oneIn(2),
    haTransferBatchSize: oneIn(2) ? 32_768 : 200 + random.int(2000),
    // A file from RocketMQ may ask for kvStore. That must change nothing, and no member may refuse another for it.
    popConsumerKVServiceEnable: oneIn(4),
    transientStorePoolEnable: syncs && oneIn(8),
    // A broker then stops reading from a client whose socket is full.
    ...(oneIn(4) && { writeBufferHighWaterMark: 4096, writeBufferLowWaterMark: 1024 }),
  };
  const controllers = mode !== 'controller' ? 0 : hasRealTimes || oneIn(3) ? 3 : 1;
  return {
    mode,
    brokers: !isGroup ? 1 : mode === 'pair' ? 2 : mode === 'dledger' && oneIn(10) ? 5 : 3,
    controllers,
    nameServers: controllers === 3 ? 3 : 1 + random.int(2),
    hasNames: oneIn(2),
    socketBytes: oneIn(2) ? 2 ** (11 + random.int(4)) : 2 ** 22,
    hasRealTimes,
    features: FEATURE_NAMES.filter((name) => oneIn(name !== 'readers' ? 5 : mayLose ? 1 : 4)),
    grows,
    hasTier,
    hasBucket,
    bucketExpires,
    hasUsers,
    hasPowerCuts: syncs || mayLose,
    waitsForReplicas,
    mayLose,
    waitsForEver,
    keepMs: keepHours * HOUR_MS,
    settings: Object.fromEntries(Object.entries(settings).map(([key, value]) => [key, String(value)])),
  };
}

/**
 * Other ways to store or do the same, which clients must not be able to tell apart. Those of one list exclude each
 * other.
 */
const VARIANTS: ReadonlyArray<readonly SettingTexts[]> = [
  [{ timerRocksDBEnable: 'true' }],
  [{ transRocksDBEnable: 'true', transWriteOriginTransHalfEnable: 'false' }],
  [{ indexRocksDBEnable: 'true', indexFileWriteEnable: 'false' }],
  [{ storeType: 'defaultRocksDB' }, { configManagerVersion: 'v2' }, { rocksdbCQDoubleWriteEnable: 'true' }],
  [{ gantrySegments: 'mapped', transientStorePoolEnable: 'false' }],
  [{ enableAcceleratedRecovery: 'true' }],
  [{ timerWheelSnapshotFlush: 'true' }],
  [{ appendTopicForTimerDeleteKey: 'true' }],
  [{ enableScheduleAsyncDeliver: 'true' }],
  [{ enableRetryTopicV2: 'true' }],
  [{ gantrySendDeduplicationEnable: 'true' }],
  [{ forceRegister: 'false', enableSingleTopicRegister: 'true' }],
];

/** Leaves half of the set-ups with the defaults. */
export function drawVariants(setUp: SetUp, random: Random): SetUp {
  if (random.int(2) === 0) return setUp;
  const drawn = VARIANTS.filter(() => random.int(2) === 0).map((list) => list[random.int(list.length)]);
  return { ...setUp, settings: Object.assign({}, setUp.settings, ...drawn) };
}

const TINY_LIMITS: Readonly<Record<string, readonly [min: number, max: number]>> = {
  maxTransferBytesOnMessageInMemory: [1, 1500],
  maxTransferBytesOnMessageInDisk: [1, 1500],
  maxTransferCountOnMessageInMemory: [1, 4],
  maxTransferCountOnMessageInDisk: [1, 4],
  popReviveMaxReturnSizePerRead: [1, 3],
  gantryQueuesLookedAt: [0, 3],
  gantryReadCacheBytes: [2 ** 20, 2 ** 20],
  gantryColdReadBytesInFlight: [2 ** 16, 2 ** 16],
};

/** Gives half of the set-ups limits that their few, short messages reach all the time. */
export function drawTinyLimits(setUp: SetUp, random: Random): SetUp {
  if (random.int(2) === 0) return setUp;
  const drawn = Object.entries(TINY_LIMITS)
    .filter(() => random.int(2) === 0)
    .map(([name, [min, max]]) => [name, String(min + random.int(max - min + 1))]);
  const keyLimits = { openKeys: 1 + random.int(4), cachedOfKey: 1 + random.int(2), cached: random.int(3) };
  return { ...setUp, keyLimits, settings: { ...setUp.settings, ...Object.fromEntries(drawn) } };
}

/** The models of these features expect each message on one group, although an acting master moves retries to another. */
const NEED_ONE_GROUP: readonly FeatureName[] = ['readers', 'fates', 'proxy'];

function withFeatures(setUp: SetUp, ...added: FeatureName[]): FeatureName[] {
  return FEATURE_NAMES.filter((name) => setUp.features.includes(name) || added.includes(name));
}

/** Gives one set-up in six pops, and an action on them just before a failover. */
export function drawLateAction(setUp: SetUp, random: Random): SetUp {
  return random.int(6) === 1 ? { ...setUp, hasLateAction: true, features: withFeatures(setUp, 'pops') } : setUp;
}

/** Lets the slave act as master in a third of the pairs that begin as a pair. */
export function drawActingMaster(setUp: SetUp, random: Random): SetUp {
  if (setUp.mode !== 'pair' || setUp.grows || random.int(3) !== 1) return setUp;
  const features = withFeatures(setUp, 'deliveries', 'pops').filter((name) => !NEED_ONE_GROUP.includes(name));
  const settings = { ...setUp.settings, enableSlaveActingMaster: 'true', enableRemoteEscape: 'true' };
  return { ...setUp, hasActingMaster: true, features, settings };
}

/** Leaves out the set-ups in which retries move to a second master, where the model of the jobs does not look. */
export function drawDiskTroubles(setUp: SetUp, random: Random): SetUp {
  return { ...setUp, hasDiskTroubles: !setUp.hasActingMaster && random.int(3) === 0 };
}

/** An acting master hands delayed messages to a second master, where the model of purges does not look. */
export function drawLateFeatures(setUp: SetUp, random: Random): SetUp {
  const drawn = LATE_FEATURE_NAMES.filter(() => random.int(5) === 0 && !setUp.hasActingMaster);
  return { ...setUp, features: [...setUp.features, ...drawn] };
}

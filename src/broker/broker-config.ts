// The settings that the broker's own code reads, with RocketMQ's names, defaults and units (BrokerConfig, and a few of
// MessageStoreConfig). The complete table of keys in a broker.conf is in src/common/config, which also parses the file.

import { defaultLiteSettings, type LiteSettings } from './lite/lite-settings.ts';
import { defaultRoleSettings, type RoleSettings } from './role/role-settings.ts';

export interface BrokerConfig extends LiteSettings, RoleSettings {
  brokerName: string;
  brokerClusterName: string;
  /** 0 for a master. */
  brokerId: number;
  /** The address that clients are told to connect to. */
  brokerIP1: string;
  listenPort: number;
  /** Permission bits of the whole broker: 4 read, 2 write. */
  brokerPermission: number;
  /** Queues of the template TBW102, and of topics created from it. */
  defaultTopicQueueNums: number;
  autoCreateTopicEnable: boolean;
  /** Whether a topic created by a send is also created on the other masters of the cluster, if they allow it. */
  gantrySpreadNewTopics: boolean;
  clusterTopicEnable: boolean;
  brokerTopicEnable: boolean;
  autoCreateSubscriptionGroup: boolean;
  /** Whether groups with the prefix CID_RMQ_SYS_ are created on first use even if `autoCreateSubscriptionGroup` is off. */
  enableCreateSysGroup: boolean;
  traceTopicEnable: boolean;
  msgTraceTopicName: string;
  /** Tracing settings for producers, part of every send response and every stored message. */
  traceOn: boolean;
  regionId: string;
  /**
   * Statistics (traffic-stats.ts): whether delay levels have their own, whether those of deleted topics and groups are removed,
   * and after how many idle minutes statistics are hidden (-1: never).
   */
  enableDetailStat: boolean;
  autoDeleteUnusedStats: boolean;
  maxStatsIdleTimeInMinutes: number;
  /** Whether each light queue (LMQ) has its own statistics. */
  enableLmqStats: boolean;
  /** Whether producers are registered, which transaction checks need. */
  enableRegisterProducer: boolean;
  /** Whether thresholds for cold reads are adapted automatically, and whether by the last ten windows or only the last one. */
  coldCtrStrategyEnable: boolean;
  usePIDColdCtrStrategy: boolean;
  /** Bytes of cold data that one group, and all groups together, may read in 5 s. */
  cgColdReadThreshold: number;
  globalColdReadThreshold: number;
  /** Whether sends are refused after waiting this many ms for an overloaded store. */
  brokerFastFailureEnable: boolean;
  waitTimeMillsInSendQueue: number;
  /** Whether replies are also stored, not only sent to the waiting client. */
  storeReplyMessageEnable: boolean;
  longPollingEnable: boolean;
  shortPollingTimeMills: number;
  litePullMessageEnable: boolean;
  notifyConsumerIdsChangedEnable: boolean;
  /** If false, changes of a consumer group are notified every 15 s instead of at once. */
  realTimeNotifyConsumerChange: boolean;
  rejectPullConsumerEnable: boolean;
  /** Whether groups are suspended that read more than this many bytes behind the end of the log. */
  disableConsumeIfConsumerReadSlowly: boolean;
  consumerFallbehindThreshold: number;
  /** Whether consumers may filter by SQL92. */
  enablePropertyFilter: boolean;
  /** Whether messages in a retry topic must match the group's filter for their original topic. */
  filterSupportRetry: boolean;
  /** Whether messages get filter bits, how many groups these are designed for, and the accepted error rate in percent. */
  enableCalcFilterBitMap: boolean;
  expectConsumerNumUseFilter: number;
  maxErrorRateOfBloomFilter: number;
  /** Ms for which a group's filter is kept after its last client has disconnected. */
  filterDataCleanTimeSpan: number;
  /** Ms between two saves of consumerOffset.json. */
  flushConsumerOffsetInterval: number;
  /** Ms between two saves of delayOffset.json. */
  flushDelayOffsetInterval: number;
  /** Number of commits after which the DataVersion of the offsets increases. */
  consumerOffsetUpdateVersionStep: number;
  delayOffsetUpdateVersionStep: number;
  /** With `storeType`, these two choose where topics, groups and offsets lie. */
  configManagerVersion: string;
  useSingleRocksDBForAllConfigs: boolean;
  memTableFlushIntervalMs: number;
  /** Whether deliveries from delay levels are counted. */
  enableScheduleMessageStats: boolean;
  /** Whether a delay level continues to read while its deliveries wait for the disk. */
  enableScheduleAsyncDeliver: boolean;
  /** Most deliveries of one level that may wait for the disk then. */
  scheduleAsyncDeliverMaxPendingLimit: number;
  /** Number of tries of a refused delivery before the intervals grow. */
  scheduleAsyncDeliverMaxResendNum2Blocked: number;
  /** Ms after which a queue lock expires unless it is renewed. */
  gantryRebalanceLockMaxLiveTime: number;
  useServerSideResetOffset: boolean;
  /**
   * Whether offsets of broadcasting clients are recorded, and the seconds for which they are kept after the last pull: of
   * disconnected clients, and of connected ones.
   */
  enableBroadcastOffsetStore: boolean;
  broadcastOffsetExpireSecond: number;
  broadcastOffsetExpireMaxSecond: number;
  /** Whether pull responses recommend a broker for the next pull, according to the group's settings. */
  slaveReadEnable: boolean;
  /** Ms without a heartbeat after which a consumer's connection is closed. */
  channelExpiredTimeout: number;
  /** Whether closed connections with at least this many groups are logged. */
  printChannelGroups: boolean;
  printChannelGroupsMinNum: number;
  validateSystemTopicWhenUpdateTopic: boolean;
  enableMixedMessageType: boolean;
  clearRetryTopicWhenDeleteTopic: boolean;
  splitMetadataSize: number;
  enableSplitMetadata: boolean;
  configBlackList: string;
  reviveQueueNum: number;
  /** Whether a group that starts at the end reads a new queue from its start. */
  initPopOffsetByCheckMsgInMem: boolean;
  /** Whether pops also read retry topics of the old kind, and whether new retry topics are of the new kind. */
  retrieveMessageFromPopRetryTopicV1: boolean;
  enableRetryTopicV2: boolean;
  /** Percentage of pops that read retry topics first; the second one is for topics with priorities. */
  popFromRetryProbability: number;
  popFromRetryProbabilityForPriority: number;
  /** Whether queues with higher ids have priority. */
  priorityOrderAsc: boolean;
  /** Number of delivered but unacknowledged messages after which a queue is skipped, and whether this limit is active. */
  popInflightMessageThreshold: number;
  enablePopMessageThreshold: boolean;
  /** Whether a retried message is delivered under the name of its retry topic. */
  popResponseReturnActualRetryTopic: boolean;
  /** Whether pops and acknowledgements are matched in memory first. */
  enablePopBufferMerge: boolean;
  /** Ms for which a pop stays in memory at most, and ms before its messages become visible again at which it must be stored. */
  popCkStayBufferTime: number;
  popCkStayBufferTimeOut: number;
  /** Most pops in memory, in total and for one queue. */
  popCkMaxBufferSize: number;
  popCkOffsetMaxQueueSize: number;
  /** Whether the acknowledgements of such a pop are stored as one record. */
  enablePopBatchAck: boolean;
  /** Ms between two reads of the revive topic, the factor by which this grows while it is idle, and ms for the longest read. */
  reviveInterval: number;
  reviveMaxSlow: number;
  reviveScanTime: number;
  /** Whether pops of deleted groups are dropped, and pops whose messages could not be revived in 17 tries. */
  popReviveSkipIfGroupAbsent: boolean;
  skipWhenCKRePutReachMaxTimes: boolean;
  /** Whether the database kvStore is opened, takes new pops, and logs them. */
  popConsumerKVServiceInit: boolean;
  popConsumerKVServiceEnable: boolean;
  popConsumerKVServiceLog: boolean;
  /** Rows of kvStore in one round, and further tries for a row that can't be revived. */
  popReviveMaxReturnSizePerRead: number;
  popReviveMaxAttemptTimes: number;
  /** Whether the retry topics of pops have as many queues as the original topic. */
  useSeparateRetryQueue: boolean;
  enablePopLog: boolean;
  /** Ms after startup without deliveries by the timer, redeliveries and periodic registrations. 0 or less: no such delay. */
  disappearTimeAfterStart: number;
  timerWheelEnable: boolean;
  timerPrecisionMs: number;
  timerMaxDelaySec: number;
  timerRollWindowSlot: number;
  mappedFileSizeTimerLog: number;
  timerFlushIntervalMs: number;
  /** Whether the timer wheel is saved as snapshots, ms between two snapshots, and ms between two log lines about its progress. */
  timerWheelSnapshotFlush: boolean;
  timerWheelSnapshotIntervalMs: number;
  timerProgressLogIntervalMs: number;
  timerCongestNumEachSlot: number;
  timerStopEnqueue: boolean;
  timerStopDequeue: boolean;
  timerSkipUnknownError: boolean;
  timerEnableCheckMetrics: boolean;
  timerCheckMetricsWhen: string;
  timerMetricSmallThreshold: number;
  appendTopicForTimerDeleteKey: boolean;
  /** Timeout in ms for requests forwarded to other brokers (static topics). */
  forwardTimeout: number;
  /** Whether a send is refused if the message's type differs from the topic's (message.type), as RocketMQ's proxy does. */
  gantryTopicMessageTypeCheck: boolean;
  /** Whether timed messages can be recalled with the handle from the send response. */
  recallMessageEnable: boolean;
  allowRecallWhenBrokerNotWriteable: boolean;
  startAcceptSendRequestTimeStamp: number;
  rejectTransactionMessage: boolean;
  /**
   * Send de-duplication: a message whose UNIQ_KEY (or KEYS) was recently sent to the same topic is not stored again. Whether it
   * is active, which key counts, for how many ms, and the memory limit in bytes.
   */
  gantrySendDeduplicationEnable: boolean;
  gantrySendDeduplicationKey: string;
  gantrySendDeduplicationWindowMs: number;
  gantrySendDeduplicationMaxBytes: number;
  /** Ms until an open transaction is first checked, and ms between two rounds of checks. */
  transactionTimeOut: number;
  transactionCheckInterval: number;
  /** Most checks of one transaction. */
  transactionCheckMax: number;
  /** Most bytes in a record of ended transactions, and ms between two records. */
  transactionOpMsgMaxSize: number;
  transactionOpBatchInterval: number;
  /** Ms between two saves of the number of open transactions. */
  transactionMetricFlushInterval: number;
  /** Ms between two registrations with the name servers, and the timeout of one. */
  registerNameServerPeriod: number;
  registerBrokerTimeoutMills: number;
  /** If false, the broker registers only if the name server has another version. */
  forceRegister: boolean;
  /** If true, new topics are registered one by one (request 217) instead of with the broker. */
  enableSingleTopicRegister: boolean;
  /**
   * What a group without offsets is told about a new queue (minimum offset 0, first message recent). True: offset 0, as in
   * RocketMQ, so that even a group that starts "from last" gets the first message. False: "not found", and the client applies its
   * own rule.
   */
  gantryYoungQueueFromZero: boolean;
  /** If false, each client that asks for its share of the queues gets all of them. */
  serverLoadBalancerEnable: boolean;
  /** Ms between two lookups of the routes of topics whose queues are divided by the broker. */
  loadBalancePollNameServerInterval: number;
  /**
   * Whether clients pull or pop, unless an administrator has set it for the group, and how many clients share a queue with POP (0
   * or less: all).
   */
  defaultMessageRequestMode: 'PULL' | 'POP';
  defaultPopShareQueueNum: number;
  /** Limits for waiting pops: for one queue, number of such queues, and in total. */
  popPollingSize: number;
  popPollingMapSize: number;
  maxPopPollingSize: number;
  /** A waiting pop is woken at every n-th message even if its filter doesn't match; 0: never. */
  popLongPollingForceNotifyInterval: number;
  /** Whether waiting pops of an ordered queue are woken when the earlier messages become visible again. */
  enableNotifyAfterPopOrderLockRelease: boolean;
  /** Whether proxies are notified only of messages that match the filter, if fewer than this number are in the queue. */
  useMessageFilterForNotification: boolean;
  maxMessageFilterNumForNotification: number;
}

/** RocketMQ 5.5.0's defaults. Names and address are placeholders that the start replaces. */
export function defaultBrokerConfig(): BrokerConfig {
  return {
    brokerName: 'broker-a',
    brokerClusterName: 'DefaultCluster',
    brokerId: 0,
    brokerIP1: '127.0.0.1',
    listenPort: 10911,
    brokerPermission: 6,
    defaultTopicQueueNums: 8,
    autoCreateTopicEnable: true,
    gantrySpreadNewTopics: true,
    clusterTopicEnable: true,
    brokerTopicEnable: true,
    autoCreateSubscriptionGroup: true,
    enableCreateSysGroup: true,
    traceTopicEnable: false,
    msgTraceTopicName: 'RMQ_SYS_TRACE_TOPIC',
    traceOn: true,
    regionId: 'DefaultRegion',
    enableDetailStat: true,
    autoDeleteUnusedStats: true,
    maxStatsIdleTimeInMinutes: -1,
    enableLmqStats: false,
    enableRegisterProducer: true,
    coldCtrStrategyEnable: false,
    usePIDColdCtrStrategy: true,
    cgColdReadThreshold: 3 * 1024 * 1024,
    globalColdReadThreshold: 100 * 1024 * 1024,
    brokerFastFailureEnable: true,
    waitTimeMillsInSendQueue: 200,
    storeReplyMessageEnable: true,
    longPollingEnable: true,
    shortPollingTimeMills: 1000,
    litePullMessageEnable: true,
    notifyConsumerIdsChangedEnable: true,
    realTimeNotifyConsumerChange: true,
    rejectPullConsumerEnable: false,
    disableConsumeIfConsumerReadSlowly: false,
    consumerFallbehindThreshold: 16 * 1024 ** 3,
    enablePropertyFilter: false,
    filterSupportRetry: false,
    enableCalcFilterBitMap: false,
    expectConsumerNumUseFilter: 32,
    maxErrorRateOfBloomFilter: 20,
    filterDataCleanTimeSpan: 86_400_000,
    flushConsumerOffsetInterval: 5000,
    flushDelayOffsetInterval: 10_000,
    consumerOffsetUpdateVersionStep: 500,
    delayOffsetUpdateVersionStep: 200,
    configManagerVersion: 'v1',
    useSingleRocksDBForAllConfigs: false,
    memTableFlushIntervalMs: 3_600_000,
    enableScheduleMessageStats: true,
    enableScheduleAsyncDeliver: false,
    scheduleAsyncDeliverMaxPendingLimit: 2000,
    scheduleAsyncDeliverMaxResendNum2Blocked: 3,
    gantryRebalanceLockMaxLiveTime: 60_000,
    useServerSideResetOffset: true,
    enableBroadcastOffsetStore: true,
    broadcastOffsetExpireSecond: 120,
    broadcastOffsetExpireMaxSecond: 300,
    slaveReadEnable: false,
    channelExpiredTimeout: 120_000,
    printChannelGroups: false,
    printChannelGroupsMinNum: 5,
    validateSystemTopicWhenUpdateTopic: true,
    enableMixedMessageType: false,
    clearRetryTopicWhenDeleteTopic: true,
    splitMetadataSize: 2000,
    enableSplitMetadata: true,
    configBlackList: 'configBlackList;brokerConfigPath',
    reviveQueueNum: 8,
    initPopOffsetByCheckMsgInMem: true,
    retrieveMessageFromPopRetryTopicV1: true,
    enableRetryTopicV2: false,
    popFromRetryProbability: 20,
    popFromRetryProbabilityForPriority: 0,
    priorityOrderAsc: true,
    popInflightMessageThreshold: 10_000,
    enablePopMessageThreshold: false,
    popResponseReturnActualRetryTopic: false,
    enablePopBufferMerge: false,
    popCkStayBufferTime: 10_000,
    popCkStayBufferTimeOut: 3000,
    popCkMaxBufferSize: 200_000,
    popCkOffsetMaxQueueSize: 20_000,
    enablePopBatchAck: false,
    reviveInterval: 1000,
    reviveMaxSlow: 3,
    reviveScanTime: 10_000,
    popReviveSkipIfGroupAbsent: true,
    skipWhenCKRePutReachMaxTimes: false,
    popConsumerKVServiceInit: false,
    popConsumerKVServiceEnable: false,
    popConsumerKVServiceLog: false,
    popReviveMaxReturnSizePerRead: 16_384,
    popReviveMaxAttemptTimes: 16,
    useSeparateRetryQueue: false,
    enablePopLog: false,
    disappearTimeAfterStart: -1,
    timerWheelEnable: true,
    timerPrecisionMs: 1000,
    timerMaxDelaySec: 259_200,
    timerRollWindowSlot: 172_800,
    mappedFileSizeTimerLog: 104_857_600,
    timerFlushIntervalMs: 1000,
    timerWheelSnapshotFlush: false,
    timerWheelSnapshotIntervalMs: 10_000,
    timerProgressLogIntervalMs: 10_000,
    timerCongestNumEachSlot: 2_147_483_647,
    timerStopEnqueue: false,
    timerStopDequeue: false,
    timerSkipUnknownError: false,
    timerEnableCheckMetrics: true,
    timerCheckMetricsWhen: '05',
    timerMetricSmallThreshold: 1_000_000,
    appendTopicForTimerDeleteKey: false,
    forwardTimeout: 3000,
    gantryTopicMessageTypeCheck: false,
    recallMessageEnable: false,
    allowRecallWhenBrokerNotWriteable: true,
    startAcceptSendRequestTimeStamp: 0,
    rejectTransactionMessage: false,
    gantrySendDeduplicationEnable: false,
    gantrySendDeduplicationKey: 'UNIQ_KEY',
    gantrySendDeduplicationWindowMs: 600_000,
    gantrySendDeduplicationMaxBytes: 64 * 1024 * 1024,
    transactionTimeOut: 6000,
    transactionCheckInterval: 30_000,
    transactionCheckMax: 15,
    transactionOpMsgMaxSize: 4096,
    transactionOpBatchInterval: 3000,
    transactionMetricFlushInterval: 10_000,
    registerNameServerPeriod: 30_000,
    registerBrokerTimeoutMills: 24_000,
    forceRegister: true,
    enableSingleTopicRegister: false,
    gantryYoungQueueFromZero: true,
    serverLoadBalancerEnable: true,
    loadBalancePollNameServerInterval: 30_000,
    defaultMessageRequestMode: 'PULL',
    defaultPopShareQueueNum: -1,
    popPollingSize: 1024,
    popPollingMapSize: 100_000,
    maxPopPollingSize: 100_000,
    popLongPollingForceNotifyInterval: 800,
    enableNotifyAfterPopOrderLockRelease: true,
    useMessageFilterForNotification: true,
    maxMessageFilterNumForNotification: 64,
    ...defaultLiteSettings(),
    ...defaultRoleSettings(),
  };
}

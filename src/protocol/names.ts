// The names of topics and groups: which are allowed, which belong to the system, and which are made from the name of a
// group. RocketMQ keeps them in TopicValidator, MixAll and PopAckConstants.
//
// `gantry/broker` exports this file as `topicNames`, so nothing in it may be renamed or removed.

/**
 * When a send creates a topic, the new topic copies its settings from this one. Only brokers that create topics on
 * demand have this topic.
 */
export const AUTO_CREATE_TOPIC_KEY_TOPIC = 'TBW102';
/** Messages with a delay level wait here, in one queue for each level. */
export const SCHEDULE_TOPIC = 'SCHEDULE_TOPIC_XXXX';
/** A broker starts with this many delay levels. */
export const SCHEDULE_TOPIC_QUEUES = 18;
/** Messages with a delivery time wait here. */
export const TIMER_TOPIC = 'rmq_sys_wheel_timer';
/** Gantry's own topic, in which a master with replicas records what administrative requests have changed. */
export const JOURNAL_TOPIC = 'rmq_sys_GANTRY_STATE';
/** The messages of open transactions wait here. */
export const TRANS_HALF_TOPIC = 'RMQ_SYS_TRANS_HALF_TOPIC';
/** The records of this topic say which transactions have ended. */
export const TRANS_OP_HALF_TOPIC = 'RMQ_SYS_TRANS_OP_HALF_TOPIC';
/** These two replace the two above when transactions are tracked in RocksDB. */
export const ROCKSDB_TRANS_HALF_TOPIC = 'RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC';
export const ROCKSDB_TRANS_OP_HALF_TOPIC = 'RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC';
/** A transaction's message is moved here when the broker gives up asking its producer for the outcome. */
export const TRANS_CHECK_MAX_TIME_TOPIC = 'TRANS_CHECK_MAX_TIME_TOPIC';
export const TRACE_TOPIC = 'RMQ_SYS_TRACE_TOPIC';
export const BENCHMARK_TOPIC = 'BenchmarkTest';
export const SELF_TEST_TOPIC = 'SELF_TEST_TOPIC';
export const OFFSET_MOVED_EVENT_TOPIC = 'OFFSET_MOVED_EVENT';
export const CHECKPOINT_TOPIC = 'CHECKPOINT_TOPIC';

export const SYSTEM_TOPIC_PREFIX = 'rmq_sys_';
/** The cluster's name follows this prefix. The topic holds the records of what pops handed out. */
export const REVIVE_TOPIC_PREFIX = 'rmq_sys_REVIVE_LOG_';
/** A broker group's name follows this prefix. The group's members find each other by the route of this topic. */
export const SYNC_BROKER_MEMBER_PREFIX = 'rmq_sys_SYNC_BROKER_MEMBER_';
export const RETRY_GROUP_TOPIC_PREFIX = '%RETRY%';
export const DLQ_GROUP_TOPIC_PREFIX = '%DLQ%';
export const LIGHT_QUEUE_PREFIX = '%LMQ%';
/** Clients make up a broker name with this prefix for the queues of a static topic. */
export const LOGIC_BROKER_PREFIX = '__syslo__';

/** Every broker has this group, so tools read under its name. */
export const TOOLS_GROUP = 'TOOLS_CONSUMER';
/** The broker saves how far it has checked open transactions as the offsets of this group. */
export const TRANS_GROUP = 'CID_RMQ_SYS_TRANS';
/** The broker saves how far it has read the revive topic as the offsets of this group. */
export const REVIVE_GROUP = 'CID_RMQ_SYS_REVIVE_GROUP';
/** A client uses this producer group for its own sends, for example when a consumer sends a failed message back. */
export const INNER_PRODUCER_GROUP = 'CLIENT_INNER_PRODUCER';

export const MAX_TOPIC_LENGTH = 127;
/** The name of a retry topic contains the names of a group and a topic, so it may be longer. */
export const MAX_RETRY_TOPIC_LENGTH = 255;
export const MAX_GROUP_LENGTH = 120;
/** The names of topics and groups must match this. RocketMQ's error messages quote this pattern literally. */
export const LEGAL_NAME: RegExp = /^[%|a-zA-Z0-9_-]+$/;

const NOT_ALLOWED_SEND: ReadonlySet<string> = new Set([
  JOURNAL_TOPIC,
  SCHEDULE_TOPIC,
  TRANS_HALF_TOPIC,
  TRANS_OP_HALF_TOPIC,
  TRANS_CHECK_MAX_TIME_TOPIC,
  SELF_TEST_TOPIC,
  OFFSET_MOVED_EVENT_TOPIC,
  ROCKSDB_TRANS_HALF_TOPIC,
  ROCKSDB_TRANS_OP_HALF_TOPIC,
]);

/**
 * Proxies tell each other of their consumers in this topic, by the default of heartbeatSyncerTopicName. They create it
 * like any other topic, but nothing in it is kept for anybody.
 */
export const PROXIES_TOPIC = 'DefaultHeartBeatSyncerTopic';

const ALWAYS_SYSTEM = [
  AUTO_CREATE_TOPIC_KEY_TOPIC,
  SCHEDULE_TOPIC,
  BENCHMARK_TOPIC,
  TRANS_HALF_TOPIC,
  TRACE_TOPIC,
  TRANS_OP_HALF_TOPIC,
  TRANS_CHECK_MAX_TIME_TOPIC,
  SELF_TEST_TOPIC,
  OFFSET_MOVED_EVENT_TOPIC,
  CHECKPOINT_TOPIC,
  ROCKSDB_TRANS_HALF_TOPIC,
  ROCKSDB_TRANS_OP_HALF_TOPIC,
];

/** Returns whether only brokers may write to a topic. */
export function isNotAllowedSendTopic(topic: string): boolean {
  return NOT_ALLOWED_SEND.has(topic);
}

/**
 * This holds the topics that a broker uses for itself. Each broker adds those that are named after it or its cluster.
 */
export class SystemTopics {
  readonly #names = new Set<string>(ALWAYS_SYSTEM);

  add(topic: string): void {
    this.#names.add(topic);
  }

  isSystem(topic: string): boolean {
    return this.#names.has(topic) || topic.startsWith(SYSTEM_TOPIC_PREFIX);
  }

  names(): string[] {
    return [...this.#names];
  }
}

/** Returns whether a topic belongs to the system on every broker, whatever the broker and its cluster are called. */
export function isSystemTopic(topic: string): boolean {
  return ALWAYS_SYSTEM.includes(topic) || topic.startsWith(SYSTEM_TOPIC_PREFIX);
}

export function isHalfTopic(topic: string): boolean {
  return topic === TRANS_HALF_TOPIC || topic === ROCKSDB_TRANS_HALF_TOPIC;
}

/**
 * Returns whether the broker keeps messages of other topics in this topic. Their property REAL_TOPIC says where they
 * belong.
 */
export function isWaitingTopic(topic: string): boolean {
  return isHalfTopic(topic) || [SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_CHECK_MAX_TIME_TOPIC].includes(topic);
}

/** Returns whether the broker keeps messages of other topics in a topic, or the errors with which they have failed. */
export function holdsOtherTopics(topic: string): boolean {
  return isDeadLetterTopic(topic) || isWaitingTopic(topic) || isReviveTopic(topic);
}

/** Returns whether a topic is read by the services of the broker, and not by consumers. */
export function isInternalTopic(topic: string): boolean {
  return /^(rmq_sys_|RMQ_SYS_\w*HALF_TOPIC$|SCHEDULE_TOPIC_XXXX$)/.test(topic);
}

export function retryTopic(group: string): string {
  return RETRY_GROUP_TOPIC_PREFIX + group;
}

/** Pop consumers have a retry topic for each topic that they read. A broker uses this name by default. */
export function popRetryTopicV1(topic: string, group: string): string {
  return `${retryTopic(group)}_${topic}`;
}

/**
 * A broker uses this name with `enableRetryTopicV2`. It can be split back into group and topic, since no legal name
 * contains a `+`.
 */
export function popRetryTopicV2(topic: string, group: string): string {
  return `${retryTopic(group)}+${topic}`;
}

export function dlqTopic(group: string): string {
  return DLQ_GROUP_TOPIC_PREFIX + group;
}

export function isRetryTopic(topic: string): boolean {
  return topic.startsWith(RETRY_GROUP_TOPIC_PREFIX);
}

export function isDeadLetterTopic(topic: string): boolean {
  return topic.startsWith(DLQ_GROUP_TOPIC_PREFIX);
}

export function isRetryOrDeadLetterTopic(topic: string): boolean {
  return isRetryTopic(topic) || isDeadLetterTopic(topic);
}

/** Returns what follows the prefix of a retry topic. Any other name is returned as it is. */
export function withoutRetryPrefix(name: string): string {
  return isRetryTopic(name) ? name.slice(RETRY_GROUP_TOPIC_PREFIX.length) : name;
}

/** Returns whether a name is that of a light queue. Its queue id is always 0. */
export function isLightQueue(topic: string): boolean {
  return topic.startsWith(LIGHT_QUEUE_PREFIX);
}

/** Returns the name of the light queue that lists the messages of a lite topic. */
export function lightQueueOf(parentTopic: string, liteTopic: string): string {
  return `${LIGHT_QUEUE_PREFIX}$${parentTopic}$${liteTopic}`;
}

/**
 * Returns the limit that client and broker apply to the name of a topic. As in RocketMQ, two components are stricter:
 * the store allows the longer name only for retry topics, and the proxy for no topic.
 */
export function maxTopicLength(topic: string): number {
  return isRetryOrDeadLetterTopic(topic) ? MAX_RETRY_TOPIC_LENGTH : MAX_TOPIC_LENGTH;
}

/** Returns why a topic name is not allowed, in the words of RocketMQ's broker, or undefined. */
export function topicNameFault(topic: string): string | undefined {
  const limit = maxTopicLength(topic);
  if (limit === MAX_RETRY_TOPIC_LENGTH && topic.length > limit && LEGAL_NAME.test(topic)) {
    return `The specified topic is DLQ or Retry topic: ${topic}, and it's longer than topic max length: ${limit}`;
  }
  return nameFault('topic', topic, limit);
}

/**
 * Returns whether a message that has waited in the timer or at a delay level may be stored in a topic of this name. With
 * enableRetryTopicV2, the broker names a retry topic `%RETRY%group+topic`, although no client may create such a topic.
 */
export function isDeliverableTopicName(topic: string): boolean {
  return topicNameFault(isRetryTopic(topic) ? topic.replace('+', '_') : topic) === undefined;
}

/** Returns why a group name is not allowed, in the words of RocketMQ's broker, or undefined. */
export function groupNameFault(group: string): string | undefined {
  return nameFault('group', group, MAX_GROUP_LENGTH);
}

function nameFault(kind: 'topic' | 'group', name: string, limit: number): string | undefined {
  if (!LEGAL_NAME.test(name)) {
    if (name.trim() === '') return `The specified ${kind} is blank.`;
    return `The specified ${kind}: ${name}, contains illegal characters, allowing only ${LEGAL_NAME.source}`;
  }
  return name.length > limit
    ? `The specified ${kind}: ${name}, is longer than ${kind} max length: ${limit}`
    : undefined;
}

/** Every broker starts with these groups. */
export const PREDEFINED_GROUPS: readonly string[] = [
  TOOLS_GROUP,
  'FILTERSRV_CONSUMER',
  'SELF_TEST_C_GROUP',
  'CID_ONS-HTTP-PROXY',
  'CID_ONSAPI_PULL',
  'CID_ONSAPI_PERMISSION',
  'CID_ONSAPI_OWNER',
  TRANS_GROUP,
];

const SYSTEM_PULL_GROUPS = new Set([
  ...PREDEFINED_GROUPS,
  'DEFAULT_CONSUMER',
  'SCHEDULE_CONSUMER',
  '__MONITOR_CONSUMER',
  'CID_DefaultHeartBeatSyncerTopic',
]);

/** Returns whether a group belongs to the broker itself. */
export function isSystemGroup(group: string): boolean {
  return group.startsWith('CID_RMQ_SYS_');
}

/** Returns whether a group belongs to a tool or to the broker. RocketMQ calls this isSysConsumerGroupPullMessage. */
export function isSystemPullGroup(group: string): boolean {
  return SYSTEM_PULL_GROUPS.has(group) || isSystemGroup(group);
}

/** With a group's name, this names the group whose offsets say which of its dead letters were replayed. */
export const REPLAY_GROUP_PREFIX = 'gantry-replay-';

/** Gantry's commands hide these groups, because their lag means nothing to a user. */
export const BUILT_IN_GROUP: RegExp =
  /^(gantry-replay-|CID_RMQ_SYS_|CID_ONS(API_|-HTTP)|(TOOLS_CONSUMER|FILTERSRV_CONSUMER|SELF_TEST_C_GROUP|CID_DefaultHeartBeatSyncerTopic)$)/;

/** Returns the topic through which a cluster carries the replies to requests. */
export function replyTopic(cluster: string): string {
  return `${cluster}_REPLY_TOPIC`;
}

/**
 * Returns whether a topic holds the records of pops. Its name ends with that of the cluster, which may have changed.
 */
export function isReviveTopic(topic: string): boolean {
  return topic.startsWith(REVIVE_TOPIC_PREFIX);
}

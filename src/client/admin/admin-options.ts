// The options of AdminClient's methods, and the rules that check them.

import { is, isRecord, type Rule, type Rules } from '../../common/index.ts';
import type { ClosableOptions } from '../connection/closable.ts';

/** The settings of an AdminClient. */
export interface AdminClientOptions extends ClosableOptions {}

/**
 * Which brokers to change: the masters of one cluster, or one broker. With neither, the masters of all clusters
 * are changed.
 */
export interface Target {
  /** The masters of this cluster are changed. */
  cluster?: string;
  /** Only the broker at this `host:port` is changed. It takes precedence over `cluster`. */
  brokerAddr?: string;
}

/** The settings of `createTopic`. An existing topic keeps those that are left out, and the defaults are for a new one. */
export interface TopicSettings extends Target {
  /** The number of queues that consumers read. The default is 8. */
  readQueueNums?: number;
  /** The number of queues that producers write to. The default is 8. */
  writeQueueNums?: number;
  /** The permission bits: 4 allows reads and 2 allows writes. The default is 6. */
  perm?: number;
  /** Marks the topic as ordered in its configuration. The default is false. */
  order?: boolean;
  /** Attributes to set, for instance `message.type`. */
  attributes?: Readonly<Record<string, string>>;
  /** Gives up the messages that wait in the queues which a lower `readQueueNums` removes. The default is false. */
  discard?: boolean;
}

/** These options narrow a search for messages. */
export interface QueryOptions {
  /** Each broker returns at most this many messages, its newest. By default it returns all. */
  maxNum?: number;
  /** The earliest store time, in ms since the Unix epoch. The default is 0. */
  begin?: number;
  /** The latest store time, in ms since the Unix epoch. By default there is no limit. */
  end?: number;
  /** `K`, the default, searches by key, and `T` searches by tag. */
  indexType?: 'K' | 'T';
}

export const TARGET_RULES: Rules<Target> = { cluster: is.text, brokerAddr: is.text };
const ATTRIBUTES: Rule = {
  allowed: 'an object whose values are strings',
  passes: (value) =>
    isRecord(value) &&
    Object.values(value).every((one) => ['string', 'number', 'bigint', 'boolean'].includes(typeof one)),
};
export const TOPIC_RULES: Rules<TopicSettings> = {
  ...TARGET_RULES,
  readQueueNums: is.whole(0),
  writeQueueNums: is.whole(0),
  perm: is.whole(0),
  order: is.boolean,
  attributes: is.orUnset(ATTRIBUTES),
  discard: is.boolean,
};
export const QUERY_RULES: Rules<QueryOptions> = {
  maxNum: is.whole(0),
  begin: is.number(),
  end: is.number(),
  indexType: is.orUnset(is.oneOf('K', 'T', 'U')),
};
const GROUP_NUMBER = is.orUnset(is.whole(0));
/** The fields of RocketMQ's SubscriptionGroupConfig, and `order`. */
export const GROUP_RULES: Rules<Record<string, unknown>> = {
  groupName: is.anything,
  consumeEnable: is.boolean,
  consumeFromMinEnable: is.boolean,
  consumeBroadcastEnable: is.boolean,
  consumeMessageOrderly: is.boolean,
  order: is.orUnset(is.oneOf('key', 'queue')),
  retryQueueNums: GROUP_NUMBER,
  retryMaxTimes: is.orUnset(is.whole(-1)),
  groupRetryPolicy: is.object,
  brokerId: GROUP_NUMBER,
  whichBrokerWhenConsumeSlowly: GROUP_NUMBER,
  notifyConsumerIdsChangedEnable: is.boolean,
  groupSysFlag: GROUP_NUMBER,
  consumeTimeoutMinute: GROUP_NUMBER,
  subscriptionDataSet: is.listOf(is.object),
  attributes: is.either(ATTRIBUTES, { allowed: 'a Map', passes: (value) => value instanceof Map }),
};

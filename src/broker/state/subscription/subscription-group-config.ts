// The configuration of one consumer group says whether it may consume, and how failed messages come back. RocketMQ uses
// the same name for it. Like a TopicConfig, it is never modified: an update puts a new object into the table.

import type { JsonObject, PrettyBean } from '../../../common/index.ts';
import {
  readBoolean,
  readInt32,
  readInteger,
  readList,
  readObject,
  readStringMap,
  readText,
} from '../../base/json-fields.ts';

/** A subscription that an administrator has fixed for a group. */
export interface SimpleSubscription {
  readonly topic: string;
  readonly expressionType: string;
  readonly expression: string;
  readonly version: number;
}

/** How long a message stays invisible to pop consumers after each failure. */
export interface GroupRetryPolicy {
  /** The type is EXPONENTIAL or CUSTOMIZED. */
  readonly type: string;
  readonly exponential?: { readonly initial: number; readonly max: number; readonly multiplier: number };
  /** The waits in ms after the first failure, the second, and so on. */
  readonly customizedNext?: readonly number[];
}

export interface SubscriptionGroupConfig {
  readonly groupName: string;
  readonly consumeEnable: boolean;
  readonly consumeFromMinEnable: boolean;
  readonly consumeBroadcastEnable: boolean;
  readonly consumeMessageOrderly: boolean;
  /** The group's retry topic has this many queues. With 0 or less, failed messages are dropped. */
  readonly retryQueueNums: number;
  /** After this many failures a message moves to the dead-letter topic. */
  readonly retryMaxTimes: number;
  readonly groupRetryPolicy: GroupRetryPolicy;
  readonly brokerId: number;
  readonly whichBrokerWhenConsumeSlowly: number;
  readonly notifyConsumerIdsChangedEnable: boolean;
  readonly groupSysFlag: number;
  readonly consumeTimeoutMinute: number;
  readonly subscriptionDataSet: readonly SimpleSubscription[] | undefined;
  readonly attributes: ReadonlyMap<string, string>;
}

/** Returns a group with RocketMQ's defaults. */
export function defaultGroupConfig(groupName: string): SubscriptionGroupConfig {
  return {
    groupName,
    consumeEnable: true,
    consumeFromMinEnable: true,
    consumeBroadcastEnable: true,
    consumeMessageOrderly: false,
    retryQueueNums: 1,
    retryMaxTimes: 16,
    groupRetryPolicy: { type: 'CUSTOMIZED' },
    brokerId: 0,
    whichBrokerWhenConsumeSlowly: 1,
    notifyConsumerIdsChangedEnable: true,
    groupSysFlag: 0,
    consumeTimeoutMinute: 15,
    subscriptionDataSet: undefined,
    attributes: new Map(),
  };
}

/** Returns the JSON form, used by files, requests and responses. */
export function groupFields(group: SubscriptionGroupConfig): PrettyBean {
  const { exponential, customizedNext, type } = group.groupRetryPolicy;
  return {
    attributes: group.attributes,
    brokerId: group.brokerId,
    consumeBroadcastEnable: group.consumeBroadcastEnable,
    consumeEnable: group.consumeEnable,
    consumeFromMinEnable: group.consumeFromMinEnable,
    consumeMessageOrderly: group.consumeMessageOrderly,
    consumeTimeoutMinute: group.consumeTimeoutMinute,
    groupName: group.groupName,
    groupRetryPolicy: {
      customizedRetryPolicy: customizedNext === undefined ? undefined : { next: customizedNext },
      exponentialRetryPolicy: exponential === undefined ? undefined : { ...exponential },
      type,
    },
    groupSysFlag: group.groupSysFlag,
    notifyConsumerIdsChangedEnable: group.notifyConsumerIdsChangedEnable,
    retryMaxTimes: group.retryMaxTimes,
    retryQueueNums: group.retryQueueNums,
    subscriptionDataSet: group.subscriptionDataSet?.map((one) => ({ ...one })),
    whichBrokerWhenConsumeSlowly: group.whichBrokerWhenConsumeSlowly,
  };
}

/**
 * Reads the group `name` from a JSON object. Missing fields get RocketMQ's defaults.
 * @throws GantryError CONFIG_FILE if a field has the wrong type
 */
export function readGroupConfig(json: JsonObject, name: string): SubscriptionGroupConfig {
  const d = defaultGroupConfig(name);
  return {
    groupName: d.groupName,
    consumeEnable: readBoolean(json, 'consumeEnable') ?? d.consumeEnable,
    consumeFromMinEnable: readBoolean(json, 'consumeFromMinEnable') ?? d.consumeFromMinEnable,
    consumeBroadcastEnable: readBoolean(json, 'consumeBroadcastEnable') ?? d.consumeBroadcastEnable,
    consumeMessageOrderly: readBoolean(json, 'consumeMessageOrderly') ?? d.consumeMessageOrderly,
    retryQueueNums: readInt32(json, 'retryQueueNums') ?? d.retryQueueNums,
    retryMaxTimes: readInt32(json, 'retryMaxTimes') ?? d.retryMaxTimes,
    groupRetryPolicy: readRetryPolicy(readObject(json, 'groupRetryPolicy')) ?? d.groupRetryPolicy,
    brokerId: readInteger(json, 'brokerId') ?? d.brokerId,
    whichBrokerWhenConsumeSlowly: readInteger(json, 'whichBrokerWhenConsumeSlowly') ?? d.whichBrokerWhenConsumeSlowly,
    notifyConsumerIdsChangedEnable:
      readBoolean(json, 'notifyConsumerIdsChangedEnable') ?? d.notifyConsumerIdsChangedEnable,
    groupSysFlag: readInt32(json, 'groupSysFlag') ?? d.groupSysFlag,
    consumeTimeoutMinute: readInt32(json, 'consumeTimeoutMinute') ?? d.consumeTimeoutMinute,
    subscriptionDataSet: readList(json, 'subscriptionDataSet')?.map(readSimpleSubscription),
    attributes: readStringMap(json, 'attributes'),
  };
}

function readRetryPolicy(json: JsonObject | undefined): GroupRetryPolicy | undefined {
  if (json === undefined) return undefined;
  const exponential = readObject(json, 'exponentialRetryPolicy');
  const customized = readObject(json, 'customizedRetryPolicy');
  const next = customized === undefined ? undefined : readList(customized, 'next');
  return {
    // Java's JSON reader accepts the name of a constant in upper or lower case.
    type: readText(json, 'type')?.toUpperCase() ?? 'CUSTOMIZED',
    ...(exponential === undefined
      ? {}
      : {
          exponential: {
            initial: readInteger(exponential, 'initial') ?? 5000,
            max: readInteger(exponential, 'max') ?? 7_200_000,
            multiplier: readInteger(exponential, 'multiplier') ?? 2,
          },
        }),
    ...(next === undefined ? {} : { customizedNext: next.map(Number) }),
  };
}

function readSimpleSubscription(value: unknown): SimpleSubscription {
  const json = readObject({ subscription: value } as JsonObject, 'subscription') ?? {};
  return {
    topic: readText(json, 'topic') ?? '',
    expressionType: readText(json, 'expressionType') ?? 'TAG',
    expression: readText(json, 'expression') ?? '*',
    version: readInteger(json, 'version') ?? 0,
  };
}

// The settings sent to a client: its own, overridden by those of the proxy and its group. Some clients fail to start or
// crash if a field is missing. RocketMQ: GrpcClientSettingsManager.

import type { GroupInfo } from '../brokers/brokers.ts';
import { timeOf } from '../messages/times.ts';
import { LanguageOfAgent } from '../protocol/codes.ts';
import type { RetryPolicy, Settings } from '../protocol/types.ts';
import type { ProxyConfig } from '../proxy-config.ts';

/** RocketMQ: CustomizedRetryPolicy. */
const RETRY_STEPS_MS = [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200].map(
  (seconds) => seconds * 1000,
);
/** RocketMQ: ExponentialRetryPolicy. */
const EXPONENTIAL = { initial: 5000, max: 7_200_000, multiplier: 2 };
const LITE_QUOTA = 2000;

/** The defaults for a group that the brokers don't know. */
export const UNKNOWN_GROUP: GroupInfo = {
  consumeMessageOrderly: false,
  retryMaxTimes: 16,
  groupRetryPolicy: { type: 'CUSTOMIZED' },
  attributes: new Map(),
};

export function producerSettings(config: ProxyConfig, own: Settings): Settings {
  return {
    ...own,
    backoffPolicy: {
      maxAttempts: config.grpcClientProducerMaxAttempts,
      exponentialBackoff: {
        initial: timeOf(config.grpcClientProducerBackoffInitialMillis),
        max: timeOf(config.grpcClientProducerBackoffMaxMillis),
        multiplier: config.grpcClientProducerBackoffMultiplier,
      },
    },
    publishing: {
      topics: own.publishing?.topics ?? [],
      maxBodySize: config.maxMessageSize,
      validateMessageType: config.enableTopicMessageTypeCheck,
    },
    metric: { on: false },
  };
}

export function consumerSettings(config: ProxyConfig, own: Settings, group: GroupInfo): Settings {
  // The Node client ignores stepped backoff. Without an exponential policy, it treats an ordered message's first
  // failure as final.
  const isNode = own.userAgent?.language === LanguageOfAgent.NODE_JS;
  return {
    ...own,
    backoffPolicy: retryPolicy(group, isNode && group.consumeMessageOrderly),
    subscription: {
      group: own.subscription?.group ?? null,
      subscriptions: own.subscription?.subscriptions ?? [],
      fifo: group.consumeMessageOrderly,
      receiveBatchSize: config.grpcClientConsumerLongPollingBatchSize,
      longPollingTimeout: timeOf(config.grpcClientConsumerMaxLongPollingTimeoutMillis),
      liteSubscriptionQuota: liteQuotaOf(group),
      maxLiteTopicSize: config.maxLiteTopicSize,
    },
    metric: { on: false },
  };
}

export function liteQuotaOf({ attributes }: GroupInfo): number {
  return Number(attributes.get('lite.sub.client.quota') ?? LITE_QUOTA);
}

/** Deliveries that a message has before it goes to the dead letters. */
export function maxAttempts({ retryMaxTimes }: GroupInfo): number {
  return retryMaxTimes + 1;
}

function retryPolicy(group: GroupInfo, mustBeExponential: boolean): RetryPolicy {
  const { customizedNext, exponential, type } = group.groupRetryPolicy;
  if (type === 'EXPONENTIAL' || mustBeExponential) {
    const { initial, max, multiplier } = exponential ?? EXPONENTIAL;
    const exponentialBackoff = { initial: timeOf(initial), max: timeOf(max), multiplier };
    return { maxAttempts: maxAttempts(group), exponentialBackoff };
  }
  return {
    maxAttempts: maxAttempts(group),
    customizedBackoff: { next: (customizedNext ?? RETRY_STEPS_MS).map(timeOf) },
  };
}

/** Ms until a message comes back that has failed `failures` times before. RocketMQ: RetryPolicy#nextDelayDuration. */
export function retryDelayMs({ groupRetryPolicy }: GroupInfo, failures: number): number {
  const { customizedNext, exponential, type } = groupRetryPolicy;
  if (type === 'EXPONENTIAL') {
    const { initial, max, multiplier } = exponential ?? EXPONENTIAL;
    return Math.min(max, initial * multiplier ** Math.min(failures, 32));
  }
  const steps = customizedNext ?? RETRY_STEPS_MS;
  return steps[Math.min(failures + 2, steps.length - 1)]!;
}

// Builds the settings that are sent to a client: its own, overridden by those of the proxy and its group. Some clients
// fail to start or crash if a field is missing. RocketMQ calls this GrpcClientSettingsManager.

import type { GroupInfo } from '../brokers/brokers.ts';
import { timeOf } from '../messages/times.ts';
import type { Settings } from '../protocol/types.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import { retryPolicyFor } from './retry-policy.ts';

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
  return {
    ...own,
    backoffPolicy: retryPolicyFor(own, group),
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

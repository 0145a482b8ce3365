// Builds the settings that are sent to a client: its own, overridden by those of the proxy and its group. Some clients
// fail to start or crash if a field is missing. RocketMQ calls this GrpcClientSettingsManager.
//
// If a gRPC push consumer connects to a group that is ordered by key, the proxy tells the client that the group is not
// FIFO, so that the client handles batches in parallel. If a broker doesn't confirm that it keeps order by key, the
// proxy pops single messages.

import { isIP } from 'node:net';
import { isOrderedByKey } from '../../protocol/index.ts';
import { splitAddress } from '../../remoting/index.ts';
import type { GroupInfo } from '../brokers/brokers.ts';
import { timeOf } from '../messages/times.ts';
import type { Settings } from '../protocol/types.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import { retryPolicyFor } from './retry-policy.ts';

const LITE_QUOTA = 2000;
/** The protocol's AddressScheme for each version of IP. 0 stands for a host name. */
const SCHEMES: Readonly<Record<number, number>> = { 4: 1, 6: 2, 0: 3 };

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
    metric: metricOf(config, own),
  };
}

export function consumerSettings(config: ProxyConfig, own: Settings, group: GroupInfo): Settings {
  return {
    ...own,
    backoffPolicy: retryPolicyFor(own, group),
    subscription: {
      group: own.subscription?.group ?? null,
      subscriptions: own.subscription?.subscriptions ?? [],
      // A FIFO client works through a batch serially. With order by key, a batch has only one message of each key.
      fifo: group.consumeMessageOrderly && !isOrderedByKey(group),
      receiveBatchSize: config.grpcClientConsumerLongPollingBatchSize,
      longPollingTimeout: timeOf(config.grpcClientConsumerMaxLongPollingTimeoutMillis),
      liteSubscriptionQuota: liteQuotaOf(group),
      maxLiteTopicSize: config.maxLiteTopicSize,
    },
    metric: metricOf(config, own),
  };
}

/** As in RocketMQ, an unknown mode is treated as `off`. */
function metricOf({ metricCollectorAddress, metricCollectorMode }: ProxyConfig, own: Settings): Settings['metric'] {
  const mode = metricCollectorMode.toLowerCase();
  if (mode === 'proxy') return { on: true, endpoints: own.accessPoint };
  if (mode !== 'on') return { on: false };
  const address = splitAddress(metricCollectorAddress);
  return { on: true, endpoints: { scheme: SCHEMES[isIP(address.host)]!, addresses: [address] } };
}

export function liteQuotaOf({ attributes }: GroupInfo): number {
  return Number(attributes.get('lite.sub.client.quota') ?? LITE_QUOTA);
}

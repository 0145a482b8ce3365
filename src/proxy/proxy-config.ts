// The settings that the proxy obeys, with their defaults. `src/common/config/proxy-settings.ts` explains them.

export interface ProxyConfig {
  grpcServerPort: number;
  remotingListenPort: number;
  remotingAccessAddr: string;
  enableRemotingLocalProxyGrpc: boolean;
  grpcMaxInboundMessageSize: number;
  grpcMaxConcurrentCallsPerConnection: number;
  grpcClientIdleTimeMills: number;
  tlsTestModeEnable: boolean;
  tlsKeyPath: string | null;
  tlsKeyPassword: string;
  tlsCertPath: string | null;
  maxMessageSize: number;
  enableMessageBodyEmptyCheck: boolean;
  maxUserPropertySize: number;
  userPropertyMaxNum: number;
  maxMessageGroupSize: number;
  maxLiteTopicSize: number;
  maxLiteRenewNumPerChannel: number;
  maxSyncLiteSubscriptionRate: number;
  enableBatchAck: boolean;
  defaultInvisibleTimeMills: number;
  minInvisibleTimeMillsForRecv: number;
  maxInvisibleTimeMills: number;
  maxDelayTimeMills: number;
  maxTransactionRecoverySecond: number;
  enableTopicMessageTypeCheck: boolean;
  grpcClientProducerMaxAttempts: number;
  grpcClientProducerBackoffInitialMillis: number;
  grpcClientProducerBackoffMaxMillis: number;
  grpcClientProducerBackoffMultiplier: number;
  grpcClientConsumerMinLongPollingTimeoutMillis: number;
  grpcClientConsumerMaxLongPollingTimeoutMillis: number;
  grpcClientConsumerLongPollingBatchSize: number;
  grpcProxyRelayRequestTimeoutInSeconds: number;
  useDelayLevel: boolean;
  messageDelayLevel: string;
  invisibleTimeMillisWhenClear: number;
  enableProxyAutoRenew: boolean;
  maxRenewRetryTimes: number;
  renewAheadTimeMillis: number;
  renewMaxTimeMillis: number;
  renewSchedulePeriodMillis: number;
  channelExpiredTimeout: number;
}

export function defaultProxyConfig(): ProxyConfig {
  return {
    grpcServerPort: 8081,
    remotingListenPort: 8080,
    remotingAccessAddr: '',
    enableRemotingLocalProxyGrpc: true,
    grpcMaxInboundMessageSize: 130 * 1024 * 1024,
    grpcMaxConcurrentCallsPerConnection: 2_147_483_647,
    grpcClientIdleTimeMills: 120_000,
    tlsTestModeEnable: true,
    tlsKeyPath: null,
    tlsKeyPassword: '',
    tlsCertPath: null,
    maxMessageSize: 4 * 1024 * 1024,
    enableMessageBodyEmptyCheck: true,
    maxUserPropertySize: 16 * 1024,
    userPropertyMaxNum: 128,
    maxMessageGroupSize: 64,
    maxLiteTopicSize: 64,
    maxLiteRenewNumPerChannel: 100,
    maxSyncLiteSubscriptionRate: 5000,
    enableBatchAck: false,
    defaultInvisibleTimeMills: 60_000,
    minInvisibleTimeMillsForRecv: 10_000,
    maxInvisibleTimeMills: 43_200_000,
    maxDelayTimeMills: 86_400_000,
    maxTransactionRecoverySecond: 3600,
    enableTopicMessageTypeCheck: true,
    grpcClientProducerMaxAttempts: 3,
    grpcClientProducerBackoffInitialMillis: 10,
    grpcClientProducerBackoffMaxMillis: 1000,
    grpcClientProducerBackoffMultiplier: 2,
    grpcClientConsumerMinLongPollingTimeoutMillis: 5000,
    grpcClientConsumerMaxLongPollingTimeoutMillis: 20_000,
    grpcClientConsumerLongPollingBatchSize: 32,
    grpcProxyRelayRequestTimeoutInSeconds: 5,
    useDelayLevel: false,
    messageDelayLevel: '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h',
    invisibleTimeMillisWhenClear: 1000,
    enableProxyAutoRenew: true,
    maxRenewRetryTimes: 3,
    renewAheadTimeMillis: 10_000,
    renewMaxTimeMillis: 10_800_000,
    renewSchedulePeriodMillis: 5000,
    channelExpiredTimeout: 120_000,
  };
}

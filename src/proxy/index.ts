// A gRPC call is checked, and becomes one or more remoting requests:
//
// - `QueryRoute`, `QueryAssignment`: It takes the topic's queues from the name server, and names itself as their
//   address.
// - `SendMessage`: It chooses a queue, turns the message's fields into RocketMQ's properties, and sends it.
// - `ReceiveMessage`: It pops from a broker, and gives each message a receipt handle.
// - `AckMessage`, `ChangeInvisibleDuration`: It reads broker, queue and offset from the receipt handle, and asks that
//   broker.
// - `EndTransaction`: It reads the place of the half message from the transaction id, and asks that broker.
// - `Heartbeat`: It registers the client with the brokers of its topics.
// - `Telemetry`: This stream stays open. It brings the client its settings, and the brokers' questions, such as the
//   check of a transaction.

export { GrpcProxy, type ProxyOptions, proxyConfigOf, type RunningProxy } from './proxy.ts';
export { defaultProxyConfig, type ProxyConfig } from './proxy-config.ts';

import { authConfigOf } from '../auth/index.ts';
import type { Broker, EmbeddedBroker } from '../broker/index.ts';
import { silentLogger, systemClock, systemRandom } from '../common/index.ts';
import type { ServedBrokers } from './brokers/brokers.ts';
import type { ClusterOptions, OpenRelay } from './brokers/proxy-brokers.ts';
import { defaultProxyConfig } from './proxy-config.ts';

/** Routes are refreshed at this interval. RocketMQ calls it topicRouteServiceCacheRefreshSeconds. */
const REFRESH_MS = 20_000;

const openRelay: OpenRelay = async (deps) => new (await import('./remoting/remoting-relay.ts')).RemotingRelay(deps);

/**
 * Returns the broker of this process and all others that its name servers know, for `ProxyOptions.brokers`.
 * @param createTopics says whether a client's first use creates a topic (the setting gantryCreateTopics).
 * @param others says how the other brokers are reached. By default, the broker's own name servers and TLS are used,
 * without credentials.
 */
export async function localBrokers(
  running: EmbeddedBroker,
  createTopics = false,
  others: Partial<Pick<ClusterOptions, 'credentials' | 'namesrvAddr' | 'refreshMs' | 'tls'>> = {},
): Promise<ServedBrokers> {
  const [{ ProxyBrokers }, { OwnBroker }] = await Promise.all([
    import('./brokers/proxy-brokers.ts'),
    import('./brokers/own-broker.ts'),
  ]);
  const broker = running as Broker;
  const { config, logger, findings, failStop, peerClock, random } = broker.internals;
  const hasNameServers =
    broker.nameServers.addresses.length > 0 ||
    config.fetchNamesrvAddrByAddressServer ||
    config.fetchNameSrvAddrByDnsLookup;
  const options = {
    namesrvAddr: '',
    nameServers: others.namesrvAddr === undefined && hasNameServers ? broker.nameServers : undefined,
    clusterName: config.brokerClusterName,
    tls: broker.server.tls,
    refreshMs: REFRESH_MS,
    heartbeatMs: REFRESH_MS,
    clock: peerClock,
    random,
    logger,
    findings,
    failStop,
    ...others,
  };
  return new ProxyBrokers(options, openRelay, { own: new OwnBroker(broker, createTopics) });
}

/**
 * Returns all brokers that the name servers know, for a proxy that has no broker in its process. By default, it serves
 * the cluster DefaultCluster with the real clock, and logs nothing. With `credentials`, it checks its clients if the
 * brokers have access control.
 */
export async function clusterBrokers(
  given: Pick<ClusterOptions, 'namesrvAddr'> & Partial<ClusterOptions>,
): Promise<ServedBrokers> {
  const options = {
    clusterName: 'DefaultCluster',
    refreshMs: REFRESH_MS,
    heartbeatMs: REFRESH_MS,
    clock: systemClock,
    logger: silentLogger,
    random: systemRandom,
    ...given,
  };
  const [{ ProxyBrokers }, { BrokerChecks }] = await Promise.all([
    import('./brokers/proxy-brokers.ts'),
    import('./brokers/broker-checks.ts'),
  ]);
  const { gantryBrokerTimeoutMillis } = { ...defaultProxyConfig(), ...options.config };
  const checks = await BrokerChecks.learn(options, options.auth ?? authConfigOf(undefined), gantryBrokerTimeoutMillis);
  return new ProxyBrokers(options, openRelay, { checks });
}

// A proxy on a machine of its own, as `gantry proxy` starts it.

import { authConfigOf, innerCredentials } from '../../../src/auth/index.ts';
import { readBrokerSettings } from '../../../src/common/config/index.ts';
import { clusterBrokers, GrpcProxy } from '../../../src/proxy/index.ts';
import type { Cluster } from './cluster.ts';
import { Machine, type Surroundings } from './machine.ts';
import { CLUSTER_NAME } from './set-up.ts';

export const PROXY_PORT = 8081;
/** Simulated seconds are what a test costs, so consumers may poll for this short a time. */
export const POLL_MS = 200;
const REFRESH_MS = 20_000;

/** Returns the machine, which has not been started. */
export function proxyMachine(cluster: Cluster, around: Surroundings, at = 0): Machine {
  const ip = `10.0.4.${at + 1}`;
  return new Machine(`p${at}`, ip, around, async ({ clock, failStop, logger, network, random }) => {
    const overrides = Object.entries(cluster.setUp.settings).map(([key, value]) => ({
      key,
      value,
      from: 'the set-up',
    }));
    const settings = readBrokerSettings({ overrides });
    const shared = {
      clock,
      failStop,
      logger,
      random,
      config: { grpcClientConsumerMinLongPollingTimeoutMillis: POLL_MS },
    };
    const brokers = () =>
      clusterBrokers({
        ...shared,
        simulated: { network, clientIp: ip },
        namesrvAddr: cluster.namesrvAddr,
        clusterName: CLUSTER_NAME,
        auth: authConfigOf(settings),
        credentials: innerCredentials(settings),
        refreshMs: REFRESH_MS,
        heartbeatMs: REFRESH_MS,
      });
    const proxy = await GrpcProxy.start({ ...shared, network, brokers, host: ip, port: PROXY_PORT });
    await proxy.connect();
    return { stop: () => proxy.close() };
  });
}

// A second master with a proxy in its process, as `gantry start` runs it, which joins the cluster of a scenario.

import { innerCredentials } from '../../../src/auth/index.ts';
import { Broker, defaultBrokerConfig } from '../../../src/broker/index.ts';
import { readBrokerSettings } from '../../../src/common/config/index.ts';
import { GrpcProxy, localBrokers } from '../../../src/proxy/index.ts';
import type { MessageStoreConfig } from '../../../src/store/index.ts';
import { defaultStoreConfig } from '../../../src/store/index.ts';
import { Machine } from './machine.ts';
import { PROXY_PORT } from './proxy.ts';
import type { Scenario } from './scenario.ts';
import { STORE } from './set-up.ts';

export const ADDED_NAME = 'broker-b';
const IP = '10.0.0.100';

export async function addBroker(s: Scenario): Promise<Machine> {
  const { namesrvAddr, setUp } = s.cluster;
  const texts = {
    ...setUp.settings,
    ...setUp.overrides?.broker,
    brokerName: ADDED_NAME,
    brokerIP1: IP,
    storePathRootDir: STORE,
  };
  const settings = readBrokerSettings({
    overrides: Object.entries(texts).map(([key, value]) => ({ key, value, from: 'the set-up' })),
  });
  const machine = new Machine('added', IP, s, async (deps, { clock, serviceClock }) => {
    const broker = await Broker.start({
      config: settings.fill(defaultBrokerConfig()),
      storeConfig: settings.fill<MessageStoreConfig>(defaultStoreConfig(STORE)),
      settings,
      namesrvAddrs: namesrvAddr,
      host: IP,
      storeIp: IP,
      deps: { ...deps, clock: serviceClock, peerClock: clock, memoryBytes: 2 ** 30, processId: 1 },
    });
    const others = { credentials: innerCredentials(settings), simulated: { network: deps.network, clientIp: IP } };
    await GrpcProxy.start({ ...deps, brokers: () => localBrokers(broker, false, others), host: IP, port: PROXY_PORT });
    return broker;
  });
  machine.start();
  await s.until(() => machine.server);
  return machine;
}

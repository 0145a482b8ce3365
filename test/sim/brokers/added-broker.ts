// A second master, which has no replicas. In a scenario it has a proxy in its process, as `gantry start` runs it.

import { innerCredentials } from '../../../src/auth/index.ts';
import { Broker, defaultBrokerConfig } from '../../../src/broker/index.ts';
import { readBrokerSettings, type Settings, type SettingTexts } from '../../../src/common/config/index.ts';
import { GrpcProxy, localBrokers } from '../../../src/proxy/index.ts';
import type { MessageStoreConfig } from '../../../src/store/index.ts';
import { defaultStoreConfig } from '../../../src/store/index.ts';
import { Machine, type ProcessDependencies, type Surroundings } from './machine.ts';
import { PROXY_PORT } from './proxy.ts';
import type { Scenario } from './scenario.ts';
import { ADDED_NAME, HOUR_MS, type SetUp, STORE } from './set-up.ts';
import type { Process } from './timeline.ts';

const IP = '10.0.0.100';

export async function addBroker(s: Scenario): Promise<Machine> {
  const { namesrvAddr, setUp } = s.cluster;
  const settings = settingsOf(setUp);
  const machine = new Machine('added', IP, s, async (deps, process) => {
    const broker = await startBroker(settings, namesrvAddr, deps, process);
    const others = { credentials: innerCredentials(settings), simulated: { network: deps.network, clientIp: IP } };
    await GrpcProxy.start({ ...deps, brokers: () => localBrokers(broker, false, others), host: IP, port: PROXY_PORT });
    return broker;
  });
  machine.start();
  await s.until(() => machine.server);
  return machine;
}

/** Returns the master that takes the messages of an acting master. It syncs each, and keeps them without a bucket. */
export function secondMaster(setUp: SetUp, namesrvAddr: () => string, around: Surroundings): Machine {
  const own = { flushDiskType: 'SYNC_FLUSH', gantryBucket: '', fileReservedTime: String(setUp.keepMs / HOUR_MS) };
  return new Machine('added', IP, around, (...given) => startBroker(settingsOf(setUp, own), namesrvAddr(), ...given));
}

function settingsOf(setUp: SetUp, own: SettingTexts = {}): Settings {
  const texts = {
    ...setUp.settings,
    ...setUp.overrides?.broker,
    ...own,
    brokerName: ADDED_NAME,
    brokerIP1: IP,
    storePathRootDir: STORE,
  };
  return readBrokerSettings({
    overrides: Object.entries(texts).map(([key, value]) => ({ key, value, from: 'the set-up' })),
  });
}

function startBroker(
  settings: Settings,
  namesrvAddrs: string,
  deps: ProcessDependencies,
  { clock, serviceClock }: Process,
): Promise<Broker> {
  return Broker.start({
    config: settings.fill(defaultBrokerConfig()),
    storeConfig: settings.fill<MessageStoreConfig>(defaultStoreConfig(STORE)),
    settings,
    namesrvAddrs,
    host: IP,
    storeIp: IP,
    deps: {
      ...deps,
      isGiven: (key) => settings.isGiven(key),
      clock: serviceClock,
      peerClock: clock,
      memoryBytes: 2 ** 30,
      processId: 1,
    },
  });
}

// Plans and opens one broker: the read-only checks, the store's lock, and the broker with its monitoring.

import type { Broker } from '../broker/index.ts';
import type { Settings } from '../common/config/index.ts';
import { attempt, type FailStop, type Logger, memoryLimit, systemClock, systemRandom } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { Monitoring } from '../monitoring/metrics/index.ts';
import { zoneIn } from '../protocol/index.ts';
import type { Credentials } from '../remoting/index.ts';
import {
  brokerNameInTopics,
  defaultStoreConfig,
  lockForWriting,
  type MessageStoreConfig,
  makeStoreDirectory,
  savedBrokerName,
} from '../store/index.ts';
import {
  type AdvertisedAddress,
  chooseAdvertisedAddress,
  formatAddress,
  hostsBehind,
  isWildcard,
  listenAddress,
  localAddresses,
  resolveHost,
} from './advertised-address.ts';
import type { BrokerFacts } from './banner.ts';
import { warningsOfPlace, warningsOfUnusedMount, warningsOfUnusedStore } from './data-folder.ts';
import { AddressWatch } from './health/address-watch.ts';
import { servePortMapping } from './health/port-mapping.ts';
import { resolvedFolderSettings } from './log-folders.ts';
import { checkPort, checkRocksDb, checkStoreDirectory } from './preflight.ts';
import type { Running } from './running.ts';
import {
  type BrokerOptions,
  configuredAddress,
  type EnvironmentVariables,
  hostBrokerName,
  storeDirectory,
} from './server-settings.ts';
import { warningsOfSmallDisk } from './small-disk.ts';
import { openMonitoring } from './start-monitoring.ts';
import { brokerIdOf, haPortOption, roleText } from './start-replication.ts';

export function listenHost(settings: Settings): string {
  const advertised = settings.knows('brokerIP1') ? settings.text('brokerIP1') : undefined;
  return listenAddress(settings.text('bindAddress') ?? '0.0.0.0', advertised);
}

export async function checkListening(
  settings: Settings,
  host: string,
  option: string,
  key = 'listenPort',
): Promise<void> {
  const from = `${key}, ${settings.origin(key)}`;
  await checkPort({ host, port: settings.number(key), from, option });
}

/** Everything that is known of a broker before anything is opened. */
export interface BrokerPlan {
  readonly settings: Settings;
  readonly host: string;
  readonly name: string;
  readonly store: string;
  readonly address: AdvertisedAddress;
  /** See `BrokerOptions.ownNamesrvKey`. */
  readonly ownNamesrvKey?: Credentials | undefined;
}

export async function planBroker(
  settings: Settings,
  listen: string,
  options: Pick<BrokerOptions, 'store' | 'asRocketMq'>,
  name?: string,
): Promise<BrokerPlan> {
  const store = storeDirectory(settings);
  const from = settings.isGiven('storePathRootDir')
    ? `storePathRootDir, ${settings.origin('storePathRootDir')}`
    : 'the default';
  checkRocksDb(settings);
  checkStoreDirectory(store, options.store === undefined ? from : '--store');
  settings.warnings.push(
    ...warningsOfPlace(store),
    ...warningsOfUnusedStore(store),
    ...(options.asRocketMq ? warningsOfUnusedMount(store) : []),
    ...warningsOfSmallDisk(nodeFileSystem, settings, store),
  );
  const address = await chooseAdvertisedAddress({
    listen,
    configured: configuredAddress(settings),
    local: localAddresses(),
    resolve: resolveHost,
  });
  if (address.warning !== undefined) settings.warnings.push(address.warning);
  const host = listenAddress(listen, address.ip);
  await checkListening(settings, host, '--port');
  return { settings, host, name: brokerNameOf(settings, store, name), store, address };
}

function privacyOf({ store, settings }: Pick<BrokerPlan, 'store' | 'settings'>) {
  return {
    storePathRootDir: store,
    gantryStoreReadableByOthers: settings.value('gantryStoreReadableByOthers') === true,
  };
}

export function makeDirectoryOf(plan: Pick<BrokerPlan, 'store' | 'settings'>): void {
  makeStoreDirectory(nodeFileSystem, privacyOf(plan));
}

/** Without a setting, a broker keeps the name that its store has had. A new one is called `first`, or after its host. */
export function brokerNameOf(settings: Settings, store: string, first?: string): string {
  const known = settings.text('brokerName') ?? savedBrokerName(nodeFileSystem, store);
  return known ?? first ?? brokerNameInTopics(nodeFileSystem, store) ?? hostBrokerName();
}

/** Creates the directory and takes the lock. Until `keep` is called, a failed start removes what was created. */
export function takeStoreOf(plan: BrokerPlan, running: Running, logger: Logger): { keep(): void } {
  const release = lockForWriting(nodeFileSystem, privacyOf(plan), logger);
  let started = false;
  running.push(() => release(!started));
  return {
    keep: () => {
      started = true;
    },
  };
}

/** What differs for a broker that shares its machine with others. */
export interface Sharing {
  /**
   * If this is given, the broker opens no port for metrics. Its statistics are collected in this object, and the
   * supervisor's process publishes them.
   */
  readonly counts?: Monitoring | undefined;
  readonly memoryBytes?: number | undefined;
}

function tellPortMapping(broker: Broker, { address, host }: BrokerPlan): void {
  const isLocal = (): boolean => attempt(localAddresses)?.some((one) => one.address === address.ip) === true;
  servePortMapping(() => {
    const { address: advertised, port } = broker;
    if (advertised === formatAddress(address.host, port) && isLocal()) return undefined;
    return { advertised, host: isWildcard(host) ? '127.0.0.1' : host, port };
  });
}

export async function openBroker(
  plan: BrokerPlan,
  ownNamesrvAddr: string | undefined,
  environment: EnvironmentVariables,
  running: Running,
  logger: Logger,
  failStop: FailStop,
  { counts, memoryBytes }: Sharing = {},
): Promise<{ broker: Broker; facts: BrokerFacts }> {
  const { settings, host, name, store, address } = plan;
  const { Broker, defaultBrokerConfig } = await import('../broker/index.ts');
  const advertisedPort = settings.number('gantryAdvertisedPort');
  /** Keeps a cache whose size is not set within a part of the memory. */
  const within = (key: string, parts: number) =>
    !settings.isGiven(key) && {
      [key]: Math.min(settings.number(key), Math.max(1 << 20, Math.floor((memoryBytes ?? memoryLimit()) / parts))),
    };
  const options = {
    config: {
      ...settings.fill(defaultBrokerConfig()),
      ...within('gantrySendDeduplicationMaxBytes', 8),
      brokerName: name,
      brokerId: brokerIdOf(settings),
      brokerIP1: address.host,
    },
    storeIp: address.ip,
    storeConfig: {
      ...settings.fill<MessageStoreConfig>(defaultStoreConfig(store)),
      ...within('gantryReadCacheBytes', 16),
      ...(settings.isGiven('gantryColdReadBytesPerSecond') && { gantryColdReadRateAdapts: false }),
      ...((settings.isGiven('gantryCheckBytesPerSecond') || settings.isGiven('gantryCheckPauseMillis')) &&
        !settings.isGiven('gantryCheckPeriodHours') && { gantryCheckPeriodHours: 0 }),
      ...within('gantryColdCacheBytes', 16),
      storePathRootDir: store,
      ...resolvedFolderSettings((key) => settings.text(key)),
    },
    settings,
    namesrvAddrs: settings.text('namesrvAddr') ?? '',
    ownNamesrvAddr,
    ownNamesrvKey: plan.ownNamesrvKey,
    zone: zoneIn(environment).zone,
    host,
    ...(advertisedPort !== 0 && { advertisedPort }),
    ...haPortOption(settings),
    ownHosts: () => hostsBehind(plan.address.ip, host),
    deps: {
      fs: nodeFileSystem,
      clock: systemClock,
      random: systemRandom,
      logger,
      failStop,
      isTaken: true,
      isGiven: (key: string) => settings.isGiven(key),
      ...(memoryBytes && { memoryBytes }),
    },
  };
  const monitoring = counts ?? (await openMonitoring(settings, host, running, logger));
  const { serveParts } = await import('../monitoring/dashboard/index.ts');
  const beforeServing = (starting: Broker): Promise<void> => {
    running.push(serveParts(starting, systemClock));
    return monitoring.count(starting);
  };
  const broker = await Broker.start({ ...options, beforeServing });
  running.push(
    () => broker.stop(),
    () => broker.stopState,
  );
  const { logTroubles } = await import('./health/broker-log.ts');
  running.push(logTroubles(broker.internals, systemClock, logger));
  running.push(() => monitoring.unwatch());
  const { findings } = broker.internals;
  const isChosen = configuredAddress(settings) === undefined;
  const watch = isChosen ? new AddressWatch(address.ip, { clock: systemClock, findings, localAddresses }) : undefined;
  running.push(() => watch?.stop());
  settings.onChange(['brokerIP1'], () => settings.text('brokerIP1') === address.host || watch?.stop());
  tellPortMapping(broker, plan);
  if (counts === undefined) await monitoring.watchBroker(broker, () => watch?.fault);
  running.checks.push(() => monitoring.whyUnfit());
  running.beforeStop = () => broker.prepareToStop();
  const facts = {
    name,
    cluster: String(settings.value('brokerClusterName')),
    listening: formatAddress(host, broker.port),
    advertised: broker.address,
    address,
    store,
    role: roleText(broker),
    flush: String(settings.value('flushDiskType')),
    namesrvAddrs: broker.nameServers.addresses.filter((other) => other !== ownNamesrvAddr),
    whyUnregistered: broker.whyUnregistered,
    zone: options.zone,
  };
  return { broker, facts };
}

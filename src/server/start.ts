// Starts the servers of each command. A start reads the settings, makes the checks that change nothing, takes the
// store's lock, and opens the name server and then the broker.

import { homedir } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { defaultListenHost, isLocalHost } from '../auth/index.ts';
import { parsePeers, type Settings } from '../common/config/index.ts';
import { systemClock } from '../common/index.ts';
import { listenAddress } from './advertised-address.ts';
import { checkLayout, planLayout, warningsOfLoneBroker } from './container/index.ts';
import { defaultFolder } from './data-folder.ts';
import { brokerNameOf, checkListening, listenHost, openBroker, planBroker, takeStoreOf } from './open-broker.ts';
import { run } from './run-server.ts';
import {
  type BrokerOptions,
  brokerSettings,
  type EnvironmentVariables,
  isPublicProxy,
  namesrvSettings,
  type ProxyCommandOptions,
  printed,
  proxySettings,
  type ServerOptions,
  storeDirectory,
  warnOfNoNameServer,
} from './server-settings.ts';
import { type ControllerCommandOptions, controllerSettings, openController } from './start-controller.ts';
import { openDashboard } from './start-dashboard.ts';
import { planDefinitions } from './start-definitions.ts';
import { openNames, planFront, type StartOptions } from './start-front.ts';
import { monitorProxy } from './start-monitoring.ts';
import { openClusterProxy, openLocalProxy } from './start-proxy.ts';
import { isEmptyMaster, SLAVES_REGISTER_MS } from './start-replication.ts';
import { ExitCode, usage } from './terminal/index.ts';

const LOOPBACK = '127.0.0.1';

/** Runs `gantry start`. */
export async function start(options: StartOptions, environment: EnvironmentVariables): Promise<number> {
  const settings = brokerSettings(options, environment);
  if (printed(settings, options)) return ExitCode.OK;
  const host = hostOfStart(settings, environment);
  const store = storeDirectory(settings);
  const name = brokerNameOf(settings, store, settings.file === undefined ? 'broker-a' : undefined);
  const layout = planLayout(store, name, options);
  settings.warnings.push(...checkLayout(store, layout));
  if (layout.brokers.length * layout.replicas > 1) {
    const { startCluster } = await import('./start-cluster.ts');
    return startCluster({ settings, options, environment, host, store, layout });
  }
  const plan = await planBroker(settings, host, options, name);
  const define = await planDefinitions(options.definitions, settings, environment);
  const front = await planFront(options, environment, settings, plan.host, plan.store);
  return run(options, [settings, front.namesrv, front.proxy], async (running, logger, failStop) => {
    const undoStore = takeStoreOf(plan, running, logger);
    const names = await openNames(front, settings, running, logger, failStop);
    if (isEmptyMaster(settings, plan.store)) await delay(SLAVES_REGISTER_MS);
    const keyed = { ...plan, ownNamesrvKey: front.namesrvKey };
    const { broker, facts } = await openBroker(keyed, names.namesrv, environment, running, logger, failStop);
    undoStore.keep();
    await define?.(names.namesrv, [broker.internals.config.brokerName], logger);
    const grpc = await openLocalProxy(front.proxy, plan.host, broker, settings, running, logger, failStop);
    const dashboard = await openDashboard({ settings, options, environment }, { broker }, running, logger, failStop);
    return { ...names, broker: facts, grpc, dashboard };
  });
}

/** Runs `gantry broker`. */
export async function startBroker(options: BrokerOptions, environment: EnvironmentVariables): Promise<number> {
  const { enableProxy, proxyConfigPath, strict = false } = options;
  if (!enableProxy && proxyConfigPath !== undefined) {
    usage('--proxyConfigPath needs --enable-proxy');
  }
  const proxy = enableProxy ? proxySettings({ strict, ...(proxyConfigPath && { proxyConfigPath }) }, {}) : undefined;
  return runBroker(options, environment, proxy);
}

/** With the settings of a proxy, this is RocketMQ's local mode. */
async function runBroker(given: BrokerOptions, environment: EnvironmentVariables, proxy?: Settings): Promise<number> {
  // As in RocketMQ, the name servers of the proxy's file count for the broker too.
  const namesrvAddr = given.namesrvAddr ?? (proxy?.isGiven('namesrvAddr') ? proxy.text('namesrvAddr') : undefined);
  const options = { ...given, ...(namesrvAddr !== undefined && { namesrvAddr }) };
  const settings = brokerSettings(options, environment);
  if (printed(settings, options)) return ExitCode.OK;
  const plan = await planBroker(settings, listenHost(settings), options);
  if (proxy !== undefined) await checkListening(proxy, plan.host, 'grpcServerPort', 'grpcServerPort');
  settings.warnings.push(...warningsOfLoneBroker(plan.store));
  warnOfNoNameServer(settings);
  return run(options, proxy === undefined ? [settings] : [settings, proxy], async (running, logger, failStop) => {
    const undoStore = takeStoreOf(plan, running, logger);
    const { broker, facts } = await openBroker(plan, undefined, environment, running, logger, failStop);
    undoStore.keep();
    const grpc = proxy && (await openLocalProxy(proxy, plan.host, broker, settings, running, logger, failStop));
    const dashboard = settings.isGiven('gantryDashboardPort')
      ? await openDashboard({ settings, options, environment }, { broker }, running, logger, failStop)
      : undefined;
    return { namesrv: undefined, broker: facts, grpc, dashboard };
  });
}

/** Runs `gantry namesrv`. */
export async function startNamesrv(options: ServerOptions): Promise<number> {
  const settings = namesrvSettings(options);
  if (printed(settings, options)) return ExitCode.OK;
  const host = listenHost(settings);
  await checkListening(settings, host, '--port');
  const kvConfigPath =
    settings.text('kvConfigPath') ?? `${defaultFolder(`${homedir()}/namesrv`, 'namesrv')}/kvConfig.json`;
  return run(options, [settings], async (running, logger, failStop) => {
    const names = await openNames(
      { namesrv: settings, namesrvHost: host, kvConfigPath },
      undefined,
      running,
      logger,
      failStop,
    );
    const { waitForClientsToLeave } = await import('../remoting/index.ts');
    let seconds = 0;
    running.push(
      () => waitForClientsToLeave(settings, { clock: systemClock, logger }, () => seconds++),
      () => ({ moved: seconds, filesLeft: 0 }),
    );
    return { ...names, broker: undefined };
  });
}

/** Runs `gantry controller`. */
export async function startController(options: ControllerCommandOptions): Promise<number> {
  const settings = controllerSettings(options);
  if (printed(settings, options)) return ExitCode.OK;
  return run(options, [settings], async (running, logger, failStop) => {
    const { address } = await openController(settings, running, logger, failStop);
    return { namesrv: undefined, broker: undefined, controller: address };
  });
}

/** Runs `gantry proxy`. */
export async function startProxy(options: ProxyCommandOptions, environment: EnvironmentVariables): Promise<number> {
  const settings = proxySettings(options, environment);
  if (printed(settings, options)) return ExitCode.OK;
  // Earlier releases ran no broker for a file that says LOCAL, so the command line must ask for one too.
  const wantsBroker = options.asRocketMq || options.proxyMode !== undefined || options.brokerConfigPath !== undefined;
  if (wantsBroker && settings.text('proxyMode')?.toUpperCase() === 'LOCAL') {
    const { configFile: _file, port: _port, ...shared } = options;
    const configFile = settings.text('brokerConfigPath') ?? options.defaultBrokerFile;
    const own = proxySettings(options, {});
    const host = configFile === undefined && !isPublicProxy(own) ? { host: LOOPBACK } : {};
    return runBroker({ ...host, ...shared, ...(configFile && { configFile }) }, environment, own);
  }
  if (options.brokerConfigPath !== undefined) settings.warnings.push('-bc has no effect without -pm local');
  // Without a file, listen only locally: there is no access control.
  const host = listenAddress(options.host ?? (isPublicProxy(settings) ? '0.0.0.0' : LOOPBACK));
  return run(options, [settings], async (running, logger, failStop) => {
    const grpc = await openClusterProxy(settings, host, running, logger, failStop);
    await monitorProxy(settings, host, running, logger);
    return { namesrv: undefined, broker: undefined, grpc };
  });
}

/**
 * `gantry start` listens on the loopback until the user names an outside address. In the images, which set
 * GANTRY_START_PUBLIC, any file or advertised address is enough, since a published port does not lead to the loopback.
 */
export function hostOfStart(settings: Settings, environment: EnvironmentVariables): string {
  const { file } = settings;
  const isPublic =
    environment['GANTRY_START_PUBLIC'] === 'true' && (file !== undefined || settings.isGiven('brokerIP1'));
  if (isPublic || settings.isGiven('bindAddress')) return listenHost(settings);
  // NAMESRV_ADDR may be set for the commands of this shell, so only the file makes the broker part of a wider cluster.
  const inFile = (key: string) => (file && settings.origin(key).startsWith(file.path) ? settings.text(key) : undefined);
  const others = ['brokerIP2', 'namesrvAddr', 'controllerAddr', 'haMasterAddress'].map(inFile);
  const isLedger = settings.value('enableDLegerCommitLog') === true;
  const peers = isLedger ? Object.values(parsePeers(settings.text('dLegerPeers') ?? '', 'dLegerPeers')) : [];
  const advertised = settings.text('brokerIP1');
  const host = defaultListenHost(advertised, [...others, ...peers]);
  const nameServers = settings.text('namesrvAddr');
  // The broker registers there all the same, and those name servers then send their clients to the loopback.
  if (isLocalHost(host) && !isLocalHost(defaultListenHost(undefined, [nameServers]))) {
    settings.warnings.push(
      `the broker registers with ${nameServers} (from ${settings.origin('namesrvAddr')}), but listens only on ${host}, so clients on other machines are sent to an address that they cannot reach: use --host 0.0.0.0 to serve them`,
    );
  }
  return listenAddress(host, advertised);
}

// Starts the servers of each command. A start reads the settings, makes the checks that change nothing, takes the
// store's lock, and opens the name server and then the broker.

import { homedir } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { hasTlsSettings } from '../auth/index.ts';
import type { Settings } from '../common/config/index.ts';
import { splitEntries, systemClock } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { NameServer } from '../namesrv/index.ts';
import { ExitCode } from './exit.ts';
import { checkListening, listenHost, openBroker, planBroker, takeStore } from './open-broker.ts';
import type { ProcessLogger } from './pino-logger.ts';
import { run } from './run-server.ts';
import {
  type BrokerOptions,
  brokerSettings,
  type EnvironmentVariables,
  hostBrokerName,
  namesrvSettings,
  printSettings,
  proxySettings,
  type ServerOptions,
} from './server-settings.ts';
import {
  type ControllerCommandOptions,
  controllerSettings,
  openController,
  openEmbeddedController,
} from './start-controller.ts';
import { openDashboard } from './start-dashboard.ts';
import { monitorProxy } from './start-monitoring.ts';
import { openClusterProxy, openLocalProxy } from './start-proxy.ts';
import { isEmptyMaster, SLAVES_REGISTER_MS } from './start-replication.ts';

export interface StartOptions extends BrokerOptions {
  namesrvPort?: string;
  namesrvConfig?: string;
  proxyPort?: string;
  proxyConfig?: string;
}

const LOOPBACK = '127.0.0.1';

/** Runs `gantry start`. */
export async function start(options: StartOptions, environment: EnvironmentVariables): Promise<number> {
  const settings = brokerSettings(options, environment);
  if (printed(settings, options)) return ExitCode.OK;
  const local = isLocalOnly(settings, options);
  const host = local ? LOOPBACK : listenHost(settings);
  const plan = await planBroker(settings, host, options, settings.file === undefined ? 'broker-a' : hostBrokerName());
  const namesrv = namesrvSettings(
    {
      logLevel: options.logLevel,
      ...(options.namesrvConfig === undefined ? {} : { configFile: options.namesrvConfig }),
      ...(options.namesrvPort === undefined ? {} : { port: options.namesrvPort }),
      strict: options.strict ?? false,
    },
    '--namesrv-port',
  );
  const namesrvHost = namesrv.isGiven('bindAddress') ? listenHost(namesrv) : host;
  const kvConfigPath = namesrv.text('kvConfigPath') ?? `${plan.store}/gantry/kvConfig.json`;
  await checkListening(namesrv, namesrvHost, '--namesrv-port');
  const proxy = proxySettings(
    {
      ...(options.proxyConfig === undefined ? {} : { configFile: options.proxyConfig }),
      ...(options.proxyPort === undefined ? {} : { port: options.proxyPort }),
      strict: options.strict ?? false,
    },
    environment,
    '--proxy-port',
  );
  if (proxy.isGiven('grpcServerPort')) await checkListening(proxy, host, '--proxy-port', 'grpcServerPort');
  return run(options, [settings, namesrv, proxy], async (running, logger) => {
    const undoStore = takeStore(plan.store, running);
    const tlsSettings = hasTlsSettings(namesrv) ? namesrv : settings;
    const nameServer = await openNameServer({
      settings: namesrv,
      tlsSettings,
      host: namesrvHost,
      kvConfigPath,
      logger,
    });
    running.push(() => nameServer.stop());
    const controller = await openEmbeddedController(namesrv, running, logger);
    if (isEmptyMaster(settings, plan.store)) await delay(SLAVES_REGISTER_MS);
    const own = nameServer.address;
    const { broker, facts } = await openBroker(plan, own, environment, running, logger);
    undoStore.keep();
    const grpc = await openLocalProxy(proxy, host, broker, settings, running, logger);
    const dashboard = await openDashboard({ settings, options, environment }, broker, running, logger);
    return { namesrv: own, controller, broker: facts, grpc, dashboard };
  });
}

/** Runs `gantry broker`. */
export async function startBroker(options: BrokerOptions, environment: EnvironmentVariables): Promise<number> {
  const settings = brokerSettings(options, environment);
  if (printed(settings, options)) return ExitCode.OK;
  const plan = await planBroker(settings, listenHost(settings), options, hostBrokerName());
  if (
    splitEntries(settings.text('namesrvAddr') ?? '').length === 0 &&
    settings.value('fetchNamesrvAddrByAddressServer') !== true
  ) {
    settings.warnings.push(
      'no name server is configured, so clients cannot find this broker: set namesrvAddr or use -n',
    );
  }
  return run(options, [settings], async (running, logger) => {
    const undoStore = takeStore(plan.store, running);
    const { broker, facts } = await openBroker(plan, undefined, environment, running, logger);
    undoStore.keep();
    const dashboard = settings.isGiven('gantryDashboardPort')
      ? await openDashboard({ settings, options, environment }, broker, running, logger)
      : undefined;
    return { namesrv: undefined, broker: facts, dashboard };
  });
}

/** Runs `gantry namesrv`. */
export async function startNamesrv(options: ServerOptions): Promise<number> {
  const settings = namesrvSettings(options);
  if (printed(settings, options)) return ExitCode.OK;
  const host = listenHost(settings);
  await checkListening(settings, host, '--port');
  const kvConfigPath = settings.text('kvConfigPath') ?? `${homedir()}/namesrv/kvConfig.json`;
  return run(options, [settings], async (running, logger) => {
    const nameServer = await openNameServer({ settings, host, kvConfigPath, logger });
    running.push(() => nameServer.stop());
    const controller = await openEmbeddedController(settings, running, logger);
    const { waitForClientsToLeave } = await import('../remoting/index.ts');
    let seconds = 0;
    running.push(
      () => waitForClientsToLeave(settings, { clock: systemClock, logger }, () => seconds++),
      () => ({ moved: seconds, filesLeft: 0 }),
    );
    return { namesrv: nameServer.address, controller, broker: undefined };
  });
}

/** Runs `gantry controller`. */
export async function startController(options: ControllerCommandOptions): Promise<number> {
  const settings = controllerSettings(options);
  if (printed(settings, options)) return ExitCode.OK;
  return run(options, [settings], async (running, logger) => {
    return { namesrv: undefined, broker: undefined, controller: await openController(settings, running, logger) };
  });
}

/** Runs `gantry proxy`. */
export async function startProxy(
  options: ServerOptions & { namesrvAddr?: string },
  environment: EnvironmentVariables,
): Promise<number> {
  const settings = proxySettings(options, environment);
  if (printed(settings, options)) return ExitCode.OK;
  // Without a file, listen only locally, like gantry start: there is no access control.
  const host = options.host ?? (settings.file === undefined ? LOOPBACK : '0.0.0.0');
  return run(options, [settings], async (running, logger) => {
    const grpc = await openClusterProxy(settings, host, running, logger);
    await monitorProxy(settings, host, running, logger);
    return { namesrv: undefined, broker: undefined, grpc };
  });
}

function printed(settings: Settings, options: ServerOptions): boolean {
  if (options.printConfigItem !== true && options.printImportantConfig !== true) return false;
  printSettings(settings, options.printConfigItem === true ? 'all' : 'important');
  return true;
}

/** Without a file or an address, the server listens only locally: there is no access control. */
function isLocalOnly(settings: Settings, options: StartOptions): boolean {
  return settings.file === undefined && options.host === undefined && !settings.isGiven('brokerIP1');
}

async function openNameServer(options: {
  tlsSettings?: Settings;
  settings: Settings;
  host: string;
  kvConfigPath: string;
  logger: ProcessLogger;
}): Promise<NameServer> {
  const namesrv = await import('../namesrv/index.ts');
  const { settings, host, kvConfigPath, logger } = options;
  return namesrv.NameServer.start({
    tlsSettings: options.tlsSettings,
    settings,
    host,
    port: settings.number('listenPort'),
    kvConfigPath,
    deps: { fs: nodeFileSystem, clock: systemClock, logger },
  });
}

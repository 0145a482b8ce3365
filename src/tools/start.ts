// Starts and stops servers. A start reads the settings, makes the checks that change nothing, takes the store's lock,
// and opens the name server and then the broker. If a step fails, all that was opened is closed again, and one line
// says why.

import { mkdirSync, rmdirSync, statSync, writeSync } from 'node:fs';
import { homedir } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { hasTlsSettings } from '../auth/index.ts';
import type { Broker } from '../broker/index.ts';
import type { Settings } from '../common/config/index.ts';
import { reportBroken, splitEntries, systemClock, systemRandom, withFailStop } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { NameServer } from '../namesrv/index.ts';
import { zoneIn } from '../protocol/index.ts';
import { defaultStoreConfig, type MessageStoreConfig } from '../store/index.ts';
import {
  type AdvertisedAddress,
  chooseAdvertisedAddress,
  formatAddress,
  localAddresses,
  resolveHost,
} from './advertised-address.ts';
import { type BrokerFacts, banner, readyLine, type ServerFacts } from './banner.ts';
import { ExitCode } from './exit.ts';
import { resolvedFolderSettings } from './log-folders.ts';
import { npmGone } from './npm-parent.ts';
import { ownCommand } from './own-command.ts';
import { packageVersion } from './package-version.ts';
import { openLogger, type ProcessLogger } from './pino-logger.ts';
import { checkPort, checkRocksDb, checkStoreDirectory } from './preflight.ts';
import {
  type BrokerOptions,
  brokerSettings,
  configuredAddress,
  type EnvironmentVariables,
  hostBrokerName,
  namesrvSettings,
  printSettings,
  proxySettings,
  type ServerOptions,
  storeDirectory,
} from './server-settings.ts';
import { untilSignal } from './signals.ts';
import {
  type ControllerCommandOptions,
  controllerSettings,
  openController,
  openEmbeddedController,
} from './start-controller.ts';
import { openDashboard } from './start-dashboard.ts';
import { monitorProxy, openMonitoring } from './start-monitoring.ts';
import { openClusterProxy, openLocalProxy } from './start-proxy.ts';
import { brokerIdOf, haPortOption, isEmptyMaster, roleText, SLAVES_REGISTER_MS } from './start-replication.ts';
import { STOP_TICK_MS, type StopState, StopWatch } from './stop-watch.ts';
import { lockStore } from './store-lock.ts';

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

function listenHost(settings: Settings): string {
  return settings.text('bindAddress') ?? '0.0.0.0';
}

/** Without a file or an address, the server listens only locally: there is no access control. */
function isLocalOnly(settings: Settings, options: StartOptions): boolean {
  return settings.file === undefined && options.host === undefined && !settings.isGiven('brokerIP1');
}

async function checkListening(settings: Settings, host: string, option: string, key = 'listenPort'): Promise<void> {
  const from = `${key}, ${settings.origin(key)}`;
  await checkPort({ host, port: settings.number(key), from, option });
}

/** Everything that is known of a broker before anything is opened. */
interface BrokerPlan {
  readonly settings: Settings;
  readonly host: string;
  readonly name: string;
  readonly store: string;
  readonly address: AdvertisedAddress;
}

async function planBroker(settings: Settings, host: string, options: BrokerOptions, name: string): Promise<BrokerPlan> {
  const store = storeDirectory(settings);
  const from = settings.isGiven('storePathRootDir')
    ? `storePathRootDir, ${settings.origin('storePathRootDir')}`
    : 'the default';
  checkRocksDb(settings);
  checkStoreDirectory(store, options.store === undefined ? from : '--store');
  const address = await chooseAdvertisedAddress({
    listen: host,
    configured: configuredAddress(settings),
    local: localAddresses(),
    resolve: resolveHost,
  });
  if (address.warning !== undefined) settings.warnings.push(address.warning);
  await checkListening(settings, host, '--port');
  return { settings, host, name: settings.text('brokerName') ?? name, store, address };
}

/** Remembers what a start has opened, so that a failure or a stop can close it. */
class Running {
  /** Each step closes one thing. They run in reverse order. */
  readonly steps: Array<() => Promise<void> | void> = [];
  #progress: (() => StopState) | undefined;
  #ended = 0;

  /** `progress` says how far the step has come. Only one step of a process takes long enough to need that. */
  push(step: () => Promise<void> | void, progress?: () => StopState): void {
    this.steps.push(step);
    this.#progress ??= progress;
  }

  /** Runs all steps, even if some fail, and then throws the first failure. */
  async undo(): Promise<void> {
    const failures: unknown[] = [];
    for (const step of this.steps.reverse()) {
      try {
        await step();
      } catch (error) {
        failures.push(error);
      }
      this.#ended++;
    }
    if (failures.length > 0) throw failures[0];
  }

  get state(): StopState {
    const { moved, filesLeft } = this.#progress?.() ?? { moved: 0, filesLeft: 0 };
    return { moved: moved + this.#ended, filesLeft };
  }
}

/** Creates the directory and takes the lock. Until `keep` is called, a failed start removes what was created. */
function takeStore(store: string, running: Running): { keep(): void } {
  const isNew = statSync(store, { throwIfNoEntry: false }) === undefined;
  mkdirSync(store, { recursive: true });
  let started = false;
  if (isNew) running.push(() => void (started || removeIfEmpty(store)));
  const lock = lockStore(store);
  running.push(() => lock.release(!started));
  return {
    keep: () => {
      started = true;
    },
  };
}

function removeIfEmpty(folder: string): void {
  try {
    rmdirSync(folder);
  } catch {
    // The directory is not empty, so it stays.
  }
}

async function openBroker(
  plan: BrokerPlan,
  ownNamesrvAddr: string | undefined,
  environment: EnvironmentVariables,
  running: Running,
  logger: ProcessLogger,
): Promise<{ broker: Broker; facts: BrokerFacts }> {
  const { settings, host, name, store, address } = plan;
  const { Broker, defaultBrokerConfig } = await import('../broker/index.ts');
  const options = {
    config: {
      ...settings.fill(defaultBrokerConfig()),
      brokerName: name,
      brokerId: brokerIdOf(settings),
      brokerIP1: address.ip,
    },
    storeConfig: {
      ...settings.fill<MessageStoreConfig>(defaultStoreConfig(store)),
      storePathRootDir: store,
      ...resolvedFolderSettings((key) => settings.text(key)),
    },
    settings,
    namesrvAddrs: settings.text('namesrvAddr') ?? '',
    ownNamesrvAddr,
    zone: zoneIn(environment).zone,
    host,
    ...advertisedPortOption(settings),
    ...haPortOption(settings),
    deps: { fs: nodeFileSystem, clock: systemClock, random: systemRandom, logger },
  };
  const monitoring = await openMonitoring(settings, host, running, logger);
  const broker = await Broker.start({ ...options, beforeServing: (starting) => monitoring.count(starting) });
  running.push(
    () => broker.stop(),
    () => broker.stopState,
  );
  running.push(() => monitoring.unwatch());
  await monitoring.watchBroker(broker);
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

function advertisedPortOption(settings: Settings): { advertisedPort?: number } {
  const port = settings.number('gantryAdvertisedPort');
  return port === 0 ? {} : { advertisedPort: port };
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

/** Failing to write stdout, as on a full disk, must not stop the server. */
function printBanner(text: string): void {
  try {
    writeSync(1, text);
  } catch {
    // Clients are served all the same.
  }
}

/** Resolves with the reason to stop. A hang-up ends npm even under nohup; the server then goes on without it. */
function untilStop(logger: ProcessLogger): Promise<string> {
  let hasHungUp = false;
  const signal = untilSignal(() => {
    hasHungUp = true;
    logger.info('SIGHUP is ignored, because this server writes to no terminal; SIGTERM stops it');
  });
  return Promise.race([signal, npmGone(process.env).then((reason) => (hasHungUp ? signal : reason))]);
}

type Opened = Omit<ServerFacts, 'version' | 'seconds'>;

/** Opens servers, prints the banner, waits for a signal, and stops in order. */
async function run(
  options: ServerOptions,
  settings: readonly Settings[],
  open: (running: Running, logger: ProcessLogger) => Promise<Opened>,
): Promise<number> {
  const output = await openLogger({ json: options.logJson ?? false, level: options.logLevel });
  const logger = { ...output, ...withFailStop(output) };
  // A broken invariant ends the process on the spot. Nothing more is saved, and the file `abort` stays.
  logger.failStop.onFailure(() => {
    logger.release();
    process.exit(ExitCode.FAILED);
  });
  process.on('uncaughtExceptionMonitor', (error) => reportBroken(logger, error));
  process.on('exit', () => logger.flush());
  // A signal that comes while a long recovery runs is not lost.
  const signal = untilStop(logger);
  const running = new Running();
  try {
    for (const warning of settings.flatMap((part) => part.warnings)) logger.warn(warning);
    const opened = await open(running, logger);
    const facts = { version: packageVersion(), seconds: performance.now() / 1000, ...opened };
    logger.release();
    if (options.json === true) printBanner(readyLine(facts));
    else if (options.logJson === true) logger.info('ready', { ...facts, dashboard: facts.dashboard?.url });
    else printBanner(banner(facts, ownCommand(process.argv[1] ?? '', process.cwd(), process.env)));
  } catch (error) {
    await running.undo();
    logger.drop();
    throw error;
  }
  // V8 may mistake the objects of open requests for long-lived ones. Collecting them then costs a seventh of the CPU.
  // The flag is set after the start, because a changed flag makes Node compile its own modules anew.
  process.getBuiltinModule('node:v8').setFlagsFromString('--no-allocation-site-pretenuring');
  logger.info(`stopping, because of ${await signal}`);
  const watch = new StopWatch(() => running.state, logger);
  const timer = setInterval(() => {
    if (!watch.tick()) process.exit(ExitCode.FAILED);
  }, STOP_TICK_MS);
  await running.undo();
  clearInterval(timer);
  logger.info('stopped');
  return ExitCode.OK;
}

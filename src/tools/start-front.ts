// Plans and opens the servers that `gantry start` runs besides its brokers: the name server, and a controller if the
// settings ask for one. It also reads and checks the settings of the proxy.

import { hasTlsSettings } from '../auth/index.ts';
import type { Settings } from '../common/config/index.ts';
import { systemClock } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { NameServer } from '../namesrv/index.ts';
import { checkListening, listenHost } from './open-broker.ts';
import type { ProcessLogger } from './pino-logger.ts';
import type { Running } from './running.ts';
import { type BrokerOptions, type EnvironmentVariables, namesrvSettings, proxySettings } from './server-settings.ts';
import { openEmbeddedController } from './start-controller.ts';

export interface StartOptions extends BrokerOptions {
  brokers?: number | 'auto';
  replicas?: number;
  namesrvPort?: string;
  namesrvConfig?: string;
  proxyPort?: string;
  proxyConfig?: string;
}

export interface Front {
  readonly namesrv: Settings;
  readonly namesrvHost: string;
  readonly kvConfigPath: string;
  readonly proxy: Settings;
}

/** Reads the settings of name server and proxy, and checks their ports. */
export async function planFront(
  options: StartOptions,
  environment: EnvironmentVariables,
  host: string,
  store: string,
): Promise<Front> {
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
  const kvConfigPath = namesrv.text('kvConfigPath') ?? `${store}/gantry/kvConfig.json`;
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
  return { namesrv, namesrvHost, kvConfigPath, proxy };
}

/** Opens the name server, and the controller that its settings may ask for. Returns their addresses. */
export async function openNames(
  { kvConfigPath, namesrv, namesrvHost }: Front,
  brokerSettings: Settings,
  running: Running,
  logger: ProcessLogger,
): Promise<{ namesrv: string; controller: string | undefined }> {
  const tlsSettings = hasTlsSettings(namesrv) ? namesrv : brokerSettings;
  const nameServer = await openNameServer({ settings: namesrv, tlsSettings, host: namesrvHost, kvConfigPath, logger });
  running.push(() => nameServer.stop());
  return { namesrv: nameServer.address, controller: await openEmbeddedController(namesrv, running, logger) };
}

export async function openNameServer(options: {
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

// Plans and opens the servers that `gantry start` runs besides its brokers: the name server, and a controller if the
// settings ask for one. It also reads and checks the settings of the proxy.

import type { Controller } from '../cluster/controller/index.ts';
import type { Settings } from '../common/config/index.ts';
import { type FailStop, systemClock } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { Credentials } from '../remoting/index.ts';
import { hasOwnTlsSettings } from './jvm-settings.ts';
import type { ProcessLogger } from './log/pino-logger.ts';
import { checkListening, listenHost } from './open-broker.ts';
import type { Running } from './running.ts';
import { type BrokerOptions, type EnvironmentVariables, namesrvSettings, proxySettings } from './server-settings.ts';
import { ownNamesrvKey, usersOfBroker } from './shared-users.ts';
import { openController } from './start-controller.ts';

export interface StartOptions extends BrokerOptions {
  brokers?: number | 'auto';
  replicas?: number;
  definitions?: string;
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
  /** The name server takes these credentials from a broker that has no inner user. */
  readonly namesrvKey?: Credentials | undefined;
}

/** Reads the settings of name server and proxy, and checks their ports. */
export async function planFront(
  options: StartOptions,
  environment: EnvironmentVariables,
  broker: Settings,
  host: string,
  store: string,
): Promise<Front> {
  const { namesrvConfig, namesrvPort, proxyConfig, proxyPort, strict } = options;
  const namesrvOptions = { configFile: namesrvConfig, port: namesrvPort, strict };
  const own = namesrvSettings(namesrvOptions, '--namesrv-port');
  const namesrvKey = ownNamesrvKey(broker, own);
  const users = usersOfBroker(broker, namesrvKey).filter(({ key }) => own.text(key) === undefined);
  const namesrv = users.length === 0 ? own : namesrvSettings(namesrvOptions, '--namesrv-port', users);
  const namesrvHost = namesrv.isGiven('bindAddress') ? listenHost(namesrv) : host;
  const kvConfigPath = namesrv.text('kvConfigPath') ?? `${store}/gantry/kvConfig.json`;
  await checkListening(namesrv, namesrvHost, '--namesrv-port');
  const proxy = proxySettings({ configFile: proxyConfig, port: proxyPort, strict }, environment, '--proxy-port');
  if (proxy.isGiven('grpcServerPort')) await checkListening(proxy, host, '--proxy-port', 'grpcServerPort');
  return { namesrv, namesrvHost, kvConfigPath, proxy, namesrvKey };
}

/** Opens the name server, and the controller that its settings may ask for. Returns their addresses. */
export async function openNames(
  { kvConfigPath, namesrv, namesrvHost }: Omit<Front, 'proxy'>,
  brokerSettings: Settings | undefined,
  running: Running,
  logger: ProcessLogger,
  failStop: FailStop,
): Promise<{ namesrv: string; namesrvHost: string; controller: string | undefined }> {
  const { NameServer } = await import('../cluster/namesrv/index.ts');
  let controller: Controller | undefined;
  // A controller whose disk has failed says nothing about the network.
  const hasQuorum = (): boolean | undefined =>
    controller === undefined || controller.failure !== undefined
      ? undefined
      : controller.metadata.controllerLeaderId !== undefined;
  const tlsSettings = hasOwnTlsSettings(namesrv) ? namesrv : brokerSettings;
  const nameServer = await NameServer.start({
    tlsSettings,
    settings: namesrv,
    host: namesrvHost,
    port: namesrv.number('listenPort'),
    kvConfigPath,
    deps: { fs: nodeFileSystem, clock: systemClock, logger, failStop, hasQuorum },
  });
  running.push(() => nameServer.stop());
  const hasController = namesrv.value('enableControllerInNamesrv') === true;
  if (hasController) controller = await openController(namesrv, running, logger, failStop, tlsSettings);
  return { namesrv: nameServer.address, namesrvHost, controller: controller?.address };
}

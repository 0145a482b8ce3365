// Starts the proxy, beside one broker, for several brokers in child processes, or alone.
//
// A separate proxy with inner credentials takes each switch of access control that its file leaves out from the brokers
// of its cluster. While a check is off, it asks again every 5 s, and ends all connections when it turns the check on.

import {
  type AuthConfig,
  authConfigOf,
  exposureWarning,
  innerCredentials,
  securityPolicy,
  tlsOf,
} from '../auth/index.ts';
import type { Broker } from '../broker/index.ts';
import type { Settings } from '../common/config/index.ts';
import {
  addressServerUrl,
  errorText,
  type FailStop,
  GantryError,
  type Logger,
  type Reporters,
  reportersOf,
  StandingFindings,
  splitEntries,
  systemClock,
  systemRandom,
} from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { GrpcProxy, ProxyOptions } from '../proxy/index.ts';
import { NameServerList } from '../remoting/discovery/index.ts';
import type { Tls } from '../remoting/index.ts';
import { formatAddress } from './advertised-address.ts';
import { hasOwnTlsSettings } from './jvm-settings.ts';
import type { ProcessLogger } from './log/pino-logger.ts';
import type { StopSteps } from './running.ts';
import { isPublicProxy } from './server-settings.ts';

/** Opens the proxy beside a broker, and returns host:port. Returns undefined if the default port is taken. */
export async function openLocalProxy(
  settings: Settings,
  host: string,
  broker: Broker,
  brokerSettings: Settings,
  running: StopSteps,
  logger: ProcessLogger,
  failStop: FailStop,
): Promise<string | undefined> {
  const { localBrokers } = await import('../proxy/index.ts');
  const others = reachOf(settings, brokerSettings);
  const brokers = () => localBrokers(broker, createsTopics(settings, brokerSettings), others);
  const side = { auth: broker.access.config, tls: broker.server.tls, brokers };
  // `gantry doctor` asks the broker, so that keeps the findings of the proxy's ports too.
  const { findings } = broker.internals;
  return openBeside(settings, host, side, running, { logger, findings, failStop });
}

/** Works like `openLocalProxy`, for brokers in child processes. All of them have `brokerSettings`. */
export async function openProxyOfMembers(
  settings: Settings,
  host: string,
  namesrvAddr: string,
  brokerSettings: Settings,
  running: StopSteps,
  logger: ProcessLogger,
  failStop: FailStop,
): Promise<string | undefined> {
  const { clusterBrokers } = await import('../proxy/index.ts');
  const deps = { clock: systemClock, random: systemRandom, ...reportersOf({ logger, failStop }) };
  const { auth, tls } = securityPolicy(brokerSettings, { ...deps, fs: nodeFileSystem });
  const nameServers = new NameServerList(splitEntries(namesrvAddr), deps);
  running.push(async () => nameServers.stop());
  const brokers = async (): ReturnType<typeof clusterBrokers> => {
    await nameServers.refresh();
    return clusterBrokers({
      namesrvAddr,
      nameServers,
      auth,
      tls,
      clusterName: String(brokerSettings.value('brokerClusterName')),
      heartbeatMs: settings.number('transactionHeartbeatPeriodSecond') * 1000,
      ofMembers: {
        createsTopics: createsTopics(settings, brokerSettings),
        autoCreateTopicEnable: brokerSettings.value('autoCreateTopicEnable') === true,
      },
      ...reachOf(settings, brokerSettings),
      ...deps,
    });
  };
  return openBeside(settings, host, { auth, tls, brokers }, running, reportersOf({ logger, failStop }));
}

function createsTopics(settings: Settings, brokerSettings: Settings): boolean {
  const withoutFiles = settings.file === undefined && brokerSettings.file === undefined;
  return settings.isGiven('gantryCreateTopics') ? settings.value('gantryCreateTopics') === true : withoutFiles;
}

function reachOf(settings: Settings, brokerSettings: Settings) {
  return {
    credentials: innerCredentials(settings) ?? innerCredentials(brokerSettings),
    refreshMs: settings.number('topicRouteServiceCacheRefreshSeconds') * 1000,
  };
}

/**
 * Opens the proxy of `gantry start`. `side` has the access control and the TLS settings of the brokers, and the
 * function that connects the proxy to them.
 */
async function openBeside(
  settings: Settings,
  host: string,
  side: { auth: AuthConfig; tls: Tls; brokers: ProxyOptions['brokers'] },
  running: StopSteps,
  { logger, findings, failStop }: Omit<Reporters, 'recordEvent'>,
): Promise<string | undefined> {
  const { GrpcProxy, proxyConfigOf } = await import('../proxy/index.ts');
  const deps = { clock: systemClock, random: systemRandom, logger, findings, failStop };
  expectBrokerChecks(settings, side.auth);
  const tls = hasOwnTlsSettings(settings) ? tlsOf(settings, { ...deps, fs: nodeFileSystem }) : side.tls;
  try {
    const proxy = await GrpcProxy.start({
      config: proxyConfigOf(settings),
      host,
      tls,
      brokers: side.brokers,
      ...deps,
    });
    running.push(() => proxy.close());
    // On a developer's machine, port 8080 is left free for other programs.
    if (isPublicProxy(settings) || settings.isGiven('remotingListenPort')) {
      await openSecondPort(proxy, settings, logger);
    }
    return formatAddress(host, proxy.port);
  } catch (error) {
    if (!(error instanceof GantryError) || error.code !== 'PORT_TAKEN' || settings.isGiven('grpcServerPort')) {
      throw error;
    }
    logger.warn(`${errorText(error)}: gRPC clients are not served; choose another port with --proxy-port`);
    return undefined;
  }
}

/**
 * The proxy of `gantry start` uses its broker's access control. So this refuses a proxy configuration that turns on a
 * check which is off in the broker.
 */
function expectBrokerChecks(settings: Settings, ofBroker: AuthConfig): void {
  const wanted = authConfigOf(settings);
  for (const stage of ['authentication', 'authorization'] as const) {
    // An implied authorization waits for the first rule.
    const isOn = ofBroker[stage].enabled && (ofBroker[stage].isGiven || stage === 'authentication');
    if (!wanted[stage].isGiven || !wanted[stage].enabled || isOn) continue;
    const advice = `set ${stage}Enabled=true in the broker's file, which counts for both`;
    throw new GantryError('CONFIG_VALUE', `${settings.file?.path} turns on ${stage} for the proxy alone: ${advice}`);
  }
}

/** Serves gRPC clients of all brokers that the name servers know. @throws GantryError */
export async function openClusterProxy(
  settings: Settings,
  host: string,
  running: StopSteps,
  logger: ProcessLogger,
  failStop: FailStop,
): Promise<string> {
  if (settings.isGiven('proxyMode') && String(settings.value('proxyMode')).toUpperCase() === 'LOCAL') {
    const place = `proxyMode=LOCAL (${settings.origin('proxyMode')})`;
    throw new GantryError(
      'CONFIG_UNSUPPORTED',
      `${place} needs a broker in the same process: use gantry start --proxy-config`,
    );
  }
  const domain = settings.text('namesrvDomain');
  const subGroup = settings.text('namesrvDomainSubgroup') ?? '';
  // As in RocketMQ, a proxy prefers the address server. A broker prefers namesrvAddr.
  const namesrvAddr = domain === undefined ? settings.text('namesrvAddr') : addressServerUrl(domain, subGroup);
  if (namesrvAddr === undefined) {
    throw new GantryError(
      'CONFIG_VALUE',
      'no name server is named: use -n, namesrvAddr, NAMESRV_ADDR or namesrvDomain',
    );
  }
  const { clusterBrokers, GrpcProxy, proxyConfigOf } = await import('../proxy/index.ts');
  const findings = new StandingFindings(logger, systemClock);
  const deps = { clock: systemClock, random: systemRandom, logger, findings, failStop };
  const nameServers = new NameServerList(splitEntries(namesrvAddr), deps);
  running.push(async () => nameServers.stop());
  await nameServers.refresh();
  const { auth, inner: credentials, tls } = securityPolicy(settings, { ...deps, fs: nodeFileSystem });
  // A broker without access control has a warning of its own.
  const followsBrokers = credentials !== undefined && !auth.authentication.isGiven;
  const exposure = exposureWarning(host, auth.authentication.enabled || followsBrokers);
  if (exposure !== undefined) logger.warn(exposure);
  const brokers = (): ReturnType<typeof clusterBrokers> =>
    clusterBrokers({
      namesrvAddr,
      nameServers,
      auth,
      credentials,
      tls,
      clusterName: String(settings.value('rocketMQClusterName')),
      refreshMs: settings.number('topicRouteServiceCacheRefreshSeconds') * 1000,
      config: proxyConfigOf(settings),
      heartbeatMs: settings.number('transactionHeartbeatPeriodSecond') * 1000,
      ...deps,
    });
  const proxy = await GrpcProxy.start({ config: proxyConfigOf(settings), host, brokers, tls, ...deps });
  running.push(() => proxy.close());
  await proxy.connect();
  await openSecondPort(proxy, settings, logger);
  return formatAddress(host, proxy.port);
}

/** Opens remotingListenPort. If it is taken the start continues, because the first port serves the same clients. */
async function openSecondPort(proxy: GrpcProxy, settings: Settings, logger: Logger): Promise<void> {
  if (settings.number('remotingListenPort') === proxy.port) return;
  try {
    const port = await proxy.openRemotingPort();
    logger.info(`clients are served on port ${port}, too`);
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    logger.warn(`${errorText(error)}: clients can use port ${proxy.port}, or set remotingListenPort to another one`);
  }
}

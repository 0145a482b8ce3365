// Starts the dashboard, beside one broker or in the process that supervises several.

import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { securityPolicy } from '../auth/index.ts';
import type { Broker } from '../broker/index.ts';
import type { Settings } from '../common/config/index.ts';
import {
  type FailStop,
  GantryError,
  type Logger,
  loggedFindings,
  splitEntries,
  systemClock,
  systemRandom,
} from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import type { ClusterReach } from '../monitoring/dashboard/index.ts';
import { NameServerList } from '../remoting/discovery/index.ts';
import { listenAddress } from './advertised-address.ts';
import type { StopSteps } from './running.ts';
import type { BrokerOptions, EnvironmentVariables } from './server-settings.ts';

export interface DashboardFacts {
  readonly url: string;
  /** The address that it listens on. */
  readonly host?: string;
  /** This is set only if the password was generated for this start. */
  readonly password: string | undefined;
}

interface Spec {
  readonly settings: Settings;
  readonly options: BrokerOptions;
  readonly environment: EnvironmentVariables;
}

/**
 * Works like `openDashboard`, but in the supervisor's process, so the page stays up when a broker ends. `spec` has the
 * settings of one of the brokers.
 */
export async function openClusterDashboard(
  spec: Spec,
  namesrvAddr: string,
  running: StopSteps,
  logger: Logger,
  failStop: FailStop,
): Promise<DashboardFacts | undefined> {
  const { settings } = spec;
  if (settings.value('gantryDashboardEnable') !== true) return undefined;
  const deps = { clock: systemClock, random: systemRandom, logger, findings: loggedFindings(logger) };
  const list = new NameServerList(splitEntries(namesrvAddr), deps);
  running.push(async () => list.stop());
  await list.refresh();
  const { auth, inner, tls } = securityPolicy(settings, { ...deps, fs: nodeFileSystem });
  const cluster = {
    clusterName: String(settings.value('brokerClusterName')),
    nameServers: () => list.addresses,
    auth,
    credentials: inner,
    tls,
    clock: systemClock,
  };
  return openDashboard(spec, { cluster }, running, logger, failStop);
}

/** Opens the page. Resolves with undefined if it is switched off, or if its default port is taken. */
export async function openDashboard(
  { settings, options, environment }: Spec,
  deployment: { broker: Broker } | { cluster: ClusterReach },
  running: StopSteps,
  logger: Logger,
  failStop: FailStop,
): Promise<DashboardFacts | undefined> {
  if (settings.value('gantryDashboardEnable') !== true) return undefined;
  const Dashboard = await (await import('../monitoring/dashboard/index.ts')).loadDashboard();
  const isPortGiven = settings.isGiven('gantryDashboardPort');
  const chosen = environment['GANTRY_DASHBOARD_PASSWORD'];
  const password = chosen || randomBytes(8).toString('hex');
  // bindAddress is not used here, because the firewall around an existing broker may not cover this port.
  const host =
    settings.text('gantryDashboardHost') ?? listenAddress(options.host ?? '127.0.0.1', settings.text('brokerIP1'));
  try {
    const dashboard = await Dashboard.start({
      ...deployment,
      host,
      port: !isPortGiven && settings.number('listenPort') === 0 ? 0 : settings.number('gantryDashboardPort'),
      hostNames: [hostname(), ...(settings.text('gantryDashboardHostNames')?.match(/[^\s,;]+/g) ?? [])],
      password,
      clock: systemClock,
      logger,
      failStop,
    });
    running.push(() => dashboard.close());
    const { authentication, authorization } =
      'broker' in deployment ? deployment.broker.access.config : deployment.cluster.auth;
    return {
      url: dashboard.url,
      host,
      password: chosen || authentication.enabled || authorization.enabled ? undefined : password,
    };
  } catch (error) {
    if (!(error instanceof GantryError) || error.code !== 'PORT_TAKEN' || isPortGiven) throw error;
    logger.warn(`${error.message}: the dashboard is not served; choose another port with --dashboard-port`);
    return undefined;
  }
}

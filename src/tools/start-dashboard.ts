import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import type { Broker } from '../broker/index.ts';
import type { Settings } from '../common/config/index.ts';
import { GantryError, type Logger, systemClock } from '../common/index.ts';
import type { BrokerOptions, EnvironmentVariables } from './server-settings.ts';

export interface DashboardFacts {
  readonly url: string;
  /** The password is set only if it was generated for this start. */
  readonly password: string | undefined;
}

/** Resolves with undefined if the page is switched off, or if its default port is taken. */
export async function openDashboard(
  { settings, options, environment }: { settings: Settings; options: BrokerOptions; environment: EnvironmentVariables },
  broker: Broker,
  running: { push(step: () => Promise<void>): void },
  logger: Logger,
): Promise<DashboardFacts | undefined> {
  if (settings.value('gantryDashboardEnable') !== true) return undefined;
  const { Dashboard } = await import('../dashboard/index.ts');
  const isPortGiven = settings.isGiven('gantryDashboardPort');
  const chosen = environment['GANTRY_DASHBOARD_PASSWORD'];
  const password = chosen || randomBytes(8).toString('hex');
  try {
    const dashboard = await Dashboard.start({
      broker,
      // bindAddress is not used here, because the firewall around an existing broker may not cover this port.
      host: settings.text('gantryDashboardHost') ?? options.host ?? '127.0.0.1',
      port: !isPortGiven && settings.number('listenPort') === 0 ? 0 : settings.number('gantryDashboardPort'),
      hostNames: [hostname(), ...(settings.text('gantryDashboardHostNames')?.match(/[^\s,;]+/g) ?? [])],
      password,
      clock: systemClock,
      logger,
    });
    running.push(() => dashboard.close());
    return { url: dashboard.url, password: chosen || broker.access.enabled ? undefined : password };
  } catch (error) {
    if (!(error instanceof GantryError) || error.code !== 'PORT_TAKEN' || isPortGiven) throw error;
    logger.warn(`${error.message}; --dashboard-port names another one`);
    return undefined;
  }
}

// Opens a server together with its health checks and metrics.

import { hostname } from 'node:os';
import { tlsOf } from '../auth/index.ts';
import type { Settings } from '../common/config/index.ts';
import { type Logger, silentLogger, systemClock } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { defaultMetricsConfig, gauge, Monitoring, withCertificates } from '../monitoring/metrics/index.ts';
import type { StopSteps } from './running.ts';

/**
 * Opens the ports for monitors. Once the server runs, the caller passes it to the returned object. Before the server
 * stops, the caller calls `unwatch`.
 */
export async function openMonitoring(
  settings: Settings,
  host: string,
  running: StopSteps,
  logger: Logger,
): Promise<Monitoring> {
  const monitoring = new Monitoring(settings.fill(defaultMetricsConfig()), systemClock, logger);
  running.push(() => monitoring.close());
  await monitoring.listen(host);
  return monitoring;
}

/** Opens the monitoring of a proxy that runs without a broker. */
export async function monitorProxy(
  settings: Settings,
  host: string,
  running: StopSteps,
  logger: Logger,
): Promise<void> {
  const monitoring = await openMonitoring(settings, host, running, logger);
  running.push(() => monitoring.unwatch());
  const source = {
    scope: 'broker-meter',
    labels: {
      cluster: String(settings.value('proxyClusterName')),
      node_type: 'proxy',
      node_id: settings.text('proxyName') ?? hostname(),
      proxy_mode: 'cluster',
    },
    collect: async () => [gauge('rocketmq_proxy_up', 'Always 1', [[{}, 1]])],
  };
  // The proxy reads the same files, and logs what is wrong with them.
  const tls = tlsOf(settings, { clock: systemClock, fs: nodeFileSystem, logger: silentLogger });
  await monitoring.watch(withCertificates(source, tls));
}

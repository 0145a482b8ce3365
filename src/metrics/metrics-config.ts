// The settings of metrics and health checks. The tables in common/config explain them.

import { GantryError } from '../common/index.ts';

const DEFAULTS = {
  metricsExporterType: 'DISABLE',
  metricsPromExporterHost: '',
  metricsPromExporterPort: 5557,
  metricsGrpcExporterTarget: '',
  metricsGrpcExporterHeader: '',
  metricGrpcExporterTimeOutInMills: 3000,
  metricGrpcExporterIntervalInMills: 60_000,
  metricLoggingExporterIntervalInMills: 10_000,
  metricsLabel: '',
  metricsInDelta: false,
  metricsOtelCardinalityLimit: 50_000,
  metricsExportBatchMaxDataPoints: 1000,
  enableStatsMetrics: true,
  enableRequestMetrics: true,
  enableConnectionMetrics: true,
  enableLagAndDlqMetrics: true,
  enableTransactionMetrics: true,
  enableRemotingMetrics: true,
  enableMessageStoreMetrics: true,
  enablePopMetrics: true,
  liteLagCountMetricsEnable: false,
  liteLagLatencyMetricsEnable: false,
  gantryExporterMetricsEnable: false,
  gantryHealthPort: -1,
};

export type MetricsConfig = typeof DEFAULTS;

export function defaultMetricsConfig(): MetricsConfig {
  return { ...DEFAULTS };
}

/** Reads `name:value,name:value`. The error does not quote the text, which may hold a token. */
export function pairsOf(
  config: MetricsConfig,
  key: 'metricsLabel' | 'metricsGrpcExporterHeader',
): Record<string, string> {
  const items = config[key].split(',').filter((item) => item.trim() !== '');
  return Object.fromEntries(
    items.map((item, i) => {
      const pair = /^\s*([a-z_][\w.-]*)\s*:(.*)$/i.exec(item);
      if (pair === null) throw new GantryError('CONFIG_VALUE', `item ${i + 1} of ${key} is not name:value`);
      return [pair[1]!, pair[2]!.trim()];
    }),
  );
}

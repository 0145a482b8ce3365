// The settings of metrics and health checks. The broker's table in src/common/config explains them.

import { BROKER_SETTINGS, type ConfigOf, defaultsOf } from '../../common/config/index.ts';
import { GantryError } from '../../common/index.ts';

export interface MetricsConfig extends ConfigOf<typeof BROKER_SETTINGS, 'metrics', 'broker'> {}

export function defaultMetricsConfig(): MetricsConfig {
  return defaultsOf(BROKER_SETTINGS, 'metrics', 'broker');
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

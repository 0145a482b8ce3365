import type { BrokerContext, BrokerSnapshot, GroupSnapshot } from '../../broker/index.ts';
import type { EventCounts } from '../event-counts.ts';
import type { MetricsConfig } from '../metrics-config.ts';

/** What one collection makes its metrics from. */
export interface Reading {
  readonly broker: BrokerSnapshot;
  readonly groups: readonly GroupSnapshot[];
  readonly events: EventCounts;
  readonly context: BrokerContext;
  readonly config: MetricsConfig;
}

export const MS = 'milliseconds';

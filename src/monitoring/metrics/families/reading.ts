import type { BrokerContext, BrokerSnapshot, GroupSnapshot } from '../../../broker/index.ts';
import type { EventCounts } from '../event-counts.ts';
import type { MetricsConfig } from '../metrics-config.ts';

/** One collection of metrics is built from these values. */
export interface Reading {
  readonly broker: BrokerSnapshot;
  readonly groups: readonly GroupSnapshot[];
  readonly events: EventCounts;
  readonly context: BrokerContext;
  readonly config: MetricsConfig;
}

export const MS = 'milliseconds';

// Connects a broker to the metrics, and collects the groups of metrics that are switched on.

import { type Broker, brokerSnapshot, groupSnapshots } from '../../broker/index.ts';
import { TimeSlice } from '../../common/index.ts';
import { HeaderView } from '../../remoting/index.ts';
import { ConnectionMeter } from './connection-meter.ts';
import { EventCounts } from './event-counts.ts';
import { connectionMetrics, lagMetrics, trafficMetrics } from './families/clients.ts';
import { exporterMetrics } from './families/exporter.ts';
import { gantryMetrics } from './families/gantry.ts';
import type { Reading } from './families/reading.ts';
import { popMetrics, stateMetrics, storeMetrics, timerMetrics, transactionMetrics } from './families/services.ts';
import type { Family, MetricSource } from './family.ts';
import { warnOnce } from './left-out.ts';
import type { MetricsConfig } from './metrics-config.ts';
import { RequestTimes } from './request-times.ts';
import { startCounters } from './start-counters.ts';

export function brokerSource({ internals: context, server }: Broker, config: MetricsConfig): MetricSource {
  const leftOut = warnOnce(context.logger);
  const events = new EventCounts(context.clock, config.metricsOtelCardinalityLimit, leftOut);
  context.stats.events = events;
  context.store.watchLog(events);
  const times = new RequestTimes(leftOut);
  if (config.enableRemotingMetrics) {
    const header = new HeaderView();
    const meter = (): ConnectionMeter => new ConnectionMeter(times, context.peerClock, header);
    for (const channel of server.channels) channel.measure(meter());
    server.onConnect((channel) => channel.measure(meter()));
  }
  return {
    scope: 'broker-meter',
    labels: { cluster: context.config.brokerClusterName, node_type: 'broker', node_id: context.config.brokerName },
    async collect() {
      const groups = await groupSnapshots(context);
      await startCounters(events, context, groups);
      const reading: Reading = { broker: await brokerSnapshot(context), groups, context, events, config };
      const builders = [
        () => (config.enableStatsMetrics ? stateMetrics(reading) : []),
        async () => (config.enableRequestMetrics ? [...(await trafficMetrics(reading)), ...times.creations()] : []),
        () => (config.enableConnectionMetrics ? connectionMetrics(reading) : []),
        () => (config.enableLagAndDlqMetrics ? lagMetrics(reading) : []),
        () => (config.enableTransactionMetrics ? transactionMetrics(reading) : []),
        () => (config.enableMessageStoreMetrics ? [...storeMetrics(reading), ...timerMetrics(reading)] : []),
        () => (config.enablePopMetrics ? popMetrics(reading) : []),
        () => (config.gantryExporterMetricsEnable ? exporterMetrics(reading) : []),
        () => times.latencies(),
        () => gantryMetrics(reading),
      ];
      const families: Family[] = [];
      const slice = new TimeSlice(context.clock);
      for (const build of builders) {
        families.push(...(await build()));
        if (slice.step()) await slice.next();
      }
      return families;
    },
  };
}

// Sends metrics at intervals: to an OpenTelemetry collector, or to the log.

import { emptyResource } from '@opentelemetry/resources';
import {
  MeterProvider,
  type MetricProducer,
  PeriodicExportingMetricReader,
  type PushMetricExporter,
} from '@opentelemetry/sdk-metrics';
import { errorText, type Logger } from '../../common/index.ts';
import type { MetricsConfig } from './metrics-config.ts';

/** Returns the function that sends a last report and stops. */
export async function startPush(
  producer: MetricProducer,
  config: MetricsConfig,
  logger: Logger,
): Promise<() => Promise<void>> {
  const toLog = config.metricsExporterType === 'LOG';
  const reader = new PeriodicExportingMetricReader({
    exporter: toLog ? logExporter(logger) : (await import('./otlp-exporter.ts')).otlpExporter(config, logger),
    exportIntervalMillis: toLog
      ? config.metricLoggingExporterIntervalInMills
      : config.metricGrpcExporterIntervalInMills,
    metricProducers: [producer],
    ...(config.metricsExportBatchMaxDataPoints > 0 && { maxExportBatchSize: config.metricsExportBatchMaxDataPoints }),
  });
  const provider = new MeterProvider({ resource: emptyResource(), readers: [reader] });
  return () =>
    provider
      .shutdown({ timeoutMillis: config.metricGrpcExporterTimeOutInMills })
      .catch((error: unknown) => logger.warn(`the last metrics were not sent: ${errorText(error)}`));
}

function logExporter(logger: Logger): PushMetricExporter {
  return {
    export({ scopeMetrics }, done) {
      for (const { descriptor, dataPoints } of scopeMetrics.flatMap(({ metrics }) => metrics)) {
        const points = dataPoints.map(({ attributes, value }) => ({ attributes, value }));
        logger.info(JSON.stringify({ name: descriptor.name, unit: descriptor.unit, points }));
      }
      done({ code: 0 });
    },
    async forceFlush() {},
    async shutdown() {},
  };
}

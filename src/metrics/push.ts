// Sends metrics at intervals: to an OpenTelemetry collector, or to the log.

import { emptyResource } from '@opentelemetry/resources';
import {
  MeterProvider,
  type MetricProducer,
  PeriodicExportingMetricReader,
  type PushMetricExporter,
} from '@opentelemetry/sdk-metrics';
import { errorText, GantryError, type Logger } from '../common/index.ts';
import { type MetricsConfig, pairsOf } from './metrics-config.ts';

/** Returns the function that sends a last report and stops. */
export async function startPush(
  producer: MetricProducer,
  config: MetricsConfig,
  logger: Logger,
): Promise<() => Promise<void>> {
  const toLog = config.metricsExporterType === 'LOG';
  const reader = new PeriodicExportingMetricReader({
    exporter: toLog ? logExporter(logger) : await otlpExporter(config, logger),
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

async function otlpExporter(config: MetricsConfig, logger: Logger): Promise<PushMetricExporter> {
  const target = config.metricsGrpcExporterTarget;
  if (target === '') throw new GantryError('CONFIG_VALUE', 'OTLP_GRPC needs metricsGrpcExporterTarget');
  const { OTLPMetricExporter } = await import('@opentelemetry/exporter-metrics-otlp-grpc');
  const { Metadata } = await import('@grpc/grpc-js');
  const exporter = new OTLPMetricExporter({
    url: /^https?:\/\//.test(target) ? target : `https://${target}`,
    metadata: Metadata.fromHttp2Headers(pairsOf(config, 'metricsGrpcExporterHeader')),
    timeoutMillis: config.metricGrpcExporterTimeOutInMills,
    compression: 'gzip',
  } as ConstructorParameters<typeof OTLPMetricExporter>[0]);
  let isFailing = false;
  return {
    export: (metrics, done) =>
      exporter.export(metrics, (result) => {
        if (result.error !== undefined && !isFailing)
          logger.warn(`metrics do not reach ${target}: ${errorText(result.error)}`);
        isFailing = result.error !== undefined;
        done(result);
      }),
    forceFlush: () => exporter.forceFlush(),
    shutdown: () => exporter.shutdown(),
  };
}

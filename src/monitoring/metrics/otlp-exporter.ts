// Sends metrics to an OpenTelemetry collector. The libraries for that are large, so this is loaded only for OTLP_GRPC.

import { Metadata } from '@grpc/grpc-js';
import { OTLPMetricExporter } from '@opentelemetry/exporter-metrics-otlp-grpc';
import type { PushMetricExporter } from '@opentelemetry/sdk-metrics';
import { errorText, GantryError, type Logger } from '../../common/index.ts';
import { type MetricsConfig, pairsOf } from './metrics-config.ts';

export function otlpExporter(config: MetricsConfig, logger: Logger): PushMetricExporter {
  const target = config.metricsGrpcExporterTarget;
  if (target === '') throw new GantryError('CONFIG_VALUE', 'OTLP_GRPC needs metricsGrpcExporterTarget');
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
        if (result.error !== undefined && !isFailing) {
          logger.warn(`metrics do not reach ${target}: ${errorText(result.error)}`);
        }
        isFailing = result.error !== undefined;
        done(result);
      }),
    forceFlush: () => exporter.forceFlush(),
    shutdown: () => exporter.shutdown(),
  };
}

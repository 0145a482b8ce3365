export { withCertificates } from './certificates.ts';
export { ControllerMetrics } from './controller-metrics.ts';
export { Buckets, counter, type Family, gauge, type Labels, type MetricSource, merged } from './family.ts';
export { defaultMetricsConfig, type MetricsConfig } from './metrics-config.ts';
export { Monitoring } from './monitoring.ts';

export { ControllerMetrics } from './controller-metrics.ts';
export { counter, type Family, gauge } from './family.ts';
export { defaultMetricsConfig, type MetricsConfig } from './metrics-config.ts';
export { Monitoring } from './monitoring.ts';

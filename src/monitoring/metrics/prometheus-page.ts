// Writes the text that Prometheus scrapes.

import { PrometheusSerializer } from '@opentelemetry/exporter-prometheus';
import type { MetricData, MetricDescriptor, MetricProducer } from '@opentelemetry/sdk-metrics';
import { type Clock, TimeSlice } from '../../common/index.ts';

/** This many points are written in one step. */
const STEP_POINTS = 100;
const SLICE_STEPS = 5;
const LONG_UNITS: Readonly<Record<string, string>> = { ms: 'milliseconds', us: 'microseconds' };
const COMMENT_LINES = /^(#[^\n]*\n)+/;

export async function prometheusPage(producer: MetricProducer, clock: Clock): Promise<Buffer> {
  const withoutTargetInfo = true;
  const serializer = new PrometheusSerializer(undefined, false, undefined, withoutTargetInfo);
  const { resource, scopeMetrics } = (await producer.collect()).resourceMetrics;
  const slice = new TimeSlice(clock, SLICE_STEPS);
  // Each part is encoded at once. Encoding a page of some MB in one go would block the event loop.
  const page = [Buffer.from('# TYPE target_info gauge\ntarget_info 1\n')];
  for (const { scope, metrics } of scopeMetrics) {
    for (const metric of metrics) {
      const descriptor = withUnitInName(metric.descriptor);
      for (let at = 0; at < metric.dataPoints.length; at += STEP_POINTS) {
        const part = {
          ...metric,
          descriptor,
          dataPoints: metric.dataPoints.slice(at, at + STEP_POINTS),
        } as MetricData;
        const text = serializer.serialize({ resource, scopeMetrics: [{ scope, metrics: [part] }] });
        page.push(Buffer.from(at === 0 ? text : text.replace(COMMENT_LINES, '')));
        if (slice.step()) await slice.next();
      }
    }
  }
  return Buffer.concat(page);
}

/** The SDK for Java appends the unit to the name. The one for JavaScript does not. */
function withUnitInName(descriptor: MetricDescriptor): MetricDescriptor {
  const { name } = descriptor;
  const unit = LONG_UNITS[descriptor.unit] ?? descriptor.unit;
  return { ...descriptor, unit: '', name: name.endsWith(unit) ? name : `${name}_${unit}` };
}

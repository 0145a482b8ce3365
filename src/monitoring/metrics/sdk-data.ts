// Turns Gantry's totals into the data of the OpenTelemetry SDK.

import { type HrTime, ValueType } from '@opentelemetry/api';
import { emptyResource } from '@opentelemetry/resources';
import {
  AggregationTemporality,
  type CollectionResult,
  DataPointType,
  type Histogram,
  type MetricData,
  type MetricProducer,
} from '@opentelemetry/sdk-metrics';
import { type Clock, type Logger, TimeSlice } from '../../common/index.ts';
import { type Buckets, type Family, gauge, type Labels, type MetricSource, type Point } from './family.ts';
import { type LeftOut, OVER_THE_LIMIT, warnOnce } from './left-out.ts';
import { type MetricsConfig, pairsOf } from './metrics-config.ts';
import { bounded } from './series-bound.ts';

const OVER_THE_TOTAL = 'all metrics together have more than gantryMetricsMaxSeries allows';
const TYPES = { gauge: DataPointType.GAUGE, counter: DataPointType.SUM, histogram: DataPointType.HISTOGRAM };

export class SdkProducer implements MetricProducer {
  readonly #source: MetricSource;
  readonly #clock: Clock;
  readonly #labels: Labels;
  readonly #limit: number;
  readonly #maxSeries: number;
  readonly #leftOut: LeftOut;
  readonly #inDelta: boolean;
  #startTime: HrTime;
  /** Deltas need the totals of the last collection and of this one, so both are kept by series. */
  #before = new Map<string, number[]>();
  #totals = new Map<string, number[]>();

  constructor(source: MetricSource, config: MetricsConfig, clock: Clock, logger: Logger) {
    this.#leftOut = warnOnce(logger);
    this.#source = source;
    this.#clock = clock;
    this.#labels = {
      ...pairsOf(config, 'metricsLabel'),
      ...(config.metricsInDelta && { aggregation: 'delta' }),
      ...source.labels,
    };
    this.#limit = config.metricsOtelCardinalityLimit;
    this.#maxSeries = config.gantryMetricsMaxSeries;
    this.#inDelta = config.metricsInDelta && config.metricsExporterType !== 'PROM';
    this.#startTime = hrTime(clock.now());
  }

  async collect(): Promise<CollectionResult> {
    const families = await this.#source.collect();
    const endTime = hrTime(this.#clock.now());
    this.#before = this.#totals;
    this.#totals = new Map();
    const metrics: MetricData[] = [];
    const lacking: Point[] = [];
    const slice = new TimeSlice(this.#clock);
    for (const { family, leftOut } of bounded(families, this.#limit, this.#maxSeries)) {
      if (leftOut > 0) {
        this.#leftOut(family.name, family.points.length === this.#limit ? OVER_THE_LIMIT : OVER_THE_TOTAL);
        lacking.push([{ metric: family.name }, leftOut]);
      }
      if (family.points.length > 0) metrics.push(this.#metric(family, endTime));
      if (slice.step()) await slice.next();
    }
    if (lacking.length > 0) metrics.push(this.#metric(leftOutMetric(lacking), endTime));
    if (this.#inDelta) this.#startTime = endTime;
    const scopeMetrics = [{ scope: { name: this.#source.scope }, metrics }];
    return { resourceMetrics: { resource: emptyResource(), scopeMetrics }, errors: [] };
  }

  #metric(family: Family, endTime: HrTime): MetricData {
    const { kind, name, unit, help } = family;
    return {
      descriptor: { name, unit, description: help, valueType: ValueType.DOUBLE },
      aggregationTemporality: this.#inDelta ? AggregationTemporality.DELTA : AggregationTemporality.CUMULATIVE,
      dataPointType: TYPES[kind],
      isMonotonic: kind === 'counter',
      dataPoints: family.points.map(([labels, value]) => ({
        startTime: this.#startTime,
        endTime,
        // This is several times faster than two spreads.
        attributes: Object.assign({}, this.#labels, labels),
        value: this.#value(family, labels, value!),
      })),
    } as MetricData;
  }

  #value({ kind, name }: Family, labels: Labels, value: number | Buckets): number | Histogram {
    if (typeof value === 'number') return kind === 'gauge' ? value : this.#reported(name, labels, [value])[0]!;
    const [count = 0, sum = 0, ...counts] = this.#reported(name, labels, [value.count, value.sum, ...value.counts]);
    return { count, sum, buckets: { boundaries: [...value.bounds], counts } };
  }

  /**
   * Returns the totals, or in delta mode how much they have grown. A total that has fallen was reset to 0 meanwhile.
   */
  #reported(name: string, labels: Labels, totals: number[]): number[] {
    if (!this.#inDelta) return totals;
    const key = name + JSON.stringify(labels);
    this.#totals.set(key, totals);
    const growth = totals.map((total, i) => total - (this.#before.get(key)?.[i] ?? 0));
    return growth.some((step) => step < 0) ? totals : growth;
  }
}

function leftOutMetric(points: readonly Point[]): Family {
  return gauge('gantry_metrics_left_out', 'Label sets of a metric that are left out, for the limits on series', points);
}

function hrTime(ms: number): HrTime {
  return [Math.floor(ms / 1000), (ms % 1000) * 1e6];
}

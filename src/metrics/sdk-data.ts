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
import type { Clock, Logger } from '../common/index.ts';
import type { Buckets, Family, Labels, MetricSource } from './family.ts';
import { type LeftOut, OVER_THE_LIMIT, warnOnce } from './left-out.ts';
import { type MetricsConfig, pairsOf } from './metrics-config.ts';

const TYPES = { gauge: DataPointType.GAUGE, counter: DataPointType.SUM, histogram: DataPointType.HISTOGRAM };

export class SdkProducer implements MetricProducer {
  readonly #source: MetricSource;
  readonly #clock: Clock;
  readonly #labels: Labels;
  readonly #limit: number;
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
    this.#inDelta = config.metricsInDelta && config.metricsExporterType !== 'PROM';
    this.#startTime = hrTime(clock.now());
  }

  async collect(): Promise<CollectionResult> {
    const families = await this.#source.collect();
    const endTime = hrTime(this.#clock.now());
    this.#before = this.#totals;
    this.#totals = new Map();
    const metrics = families
      .map((family) => this.#metric(family, endTime))
      .filter(({ dataPoints }) => dataPoints.length > 0);
    if (this.#inDelta) this.#startTime = endTime;
    const scopeMetrics = [{ scope: { name: this.#source.scope }, metrics }];
    return { resourceMetrics: { resource: emptyResource(), scopeMetrics }, errors: [] };
  }

  #metric(family: Family, endTime: HrTime): MetricData {
    const { kind, name, unit, help } = family;
    const known = family.points.filter(([, value]) => typeof value === 'number' || (value?.count ?? 0) > 0);
    if (known.length > this.#limit) this.#leftOut(name, OVER_THE_LIMIT);
    return {
      descriptor: { name, unit, description: help, valueType: ValueType.DOUBLE },
      aggregationTemporality: this.#inDelta ? AggregationTemporality.DELTA : AggregationTemporality.CUMULATIVE,
      dataPointType: TYPES[kind],
      isMonotonic: kind === 'counter',
      dataPoints: known.slice(0, this.#limit).map(([labels, value]) => ({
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

function hrTime(ms: number): HrTime {
  return [Math.floor(ms / 1000), (ms % 1000) * 1e6];
}

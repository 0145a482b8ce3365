// Describes metrics as plain data. The instruments of the OpenTelemetry SDK hash their labels at every use, which costs
// more than storing a message. So Gantry counts in plain numbers, and the SDK gets the totals when it exports.

export type Labels = Readonly<Record<string, string | number | boolean>>;
/** A point without a value is not exported. */
export type Point<Value = number> = readonly [labels: Labels, value: Value | undefined];

export interface Family {
  readonly kind: 'gauge' | 'counter' | 'histogram';
  readonly name: string;
  readonly unit: string;
  readonly help: string;
  readonly points: ReadonlyArray<Point<number | Buckets>>;
}

/** The metrics of one server. */
export interface MetricSource {
  /** The name that RocketMQ gives to its meter. */
  readonly scope: string;
  /** Every point gets these labels. */
  readonly labels: Labels;
  collect(): Promise<Family[]>;
}

type Make<Value> = (name: string, help: string, points: ReadonlyArray<Point<Value>>, unit?: string) => Family;

function maker(kind: Family['kind']): Make<number | Buckets> {
  return (name, help, points, unit = '') => ({ kind, name, help, points, unit });
}

export const gauge: Make<number> = maker('gauge');
export const counter: Make<number> = maker('counter');
export const histogram: Make<Buckets> = maker('histogram');

/** Adds up points that have the same labels. */
export function summed(points: readonly Point[]): Point[] {
  const sums = new Sums();
  for (const [labels, value = 0] of points) sums.add(labels, value);
  return sums.points;
}

/** Adds up values that have the same labels. */
export class Sums {
  readonly #sums = new Map<string, Point>();

  get points(): Point[] {
    return [...this.#sums.values()];
  }

  add(labels: Labels, value: number): void {
    const key = JSON.stringify(labels);
    this.#sums.set(key, [labels, value + (this.#sums.get(key)?.[1] ?? 0)]);
  }
}

/** Joins families of the same name, since a page may have each name only once. */
export function merged(families: readonly Family[]): Family[] {
  const byName = new Map<string, Family>();
  for (const family of families) {
    const earlier = byName.get(family.name)?.points;
    byName.set(family.name, earlier === undefined ? family : { ...family, points: earlier.concat(family.points) });
  }
  return [...byName.values()];
}

export class Buckets {
  /** Each bound is the greatest value of one bucket of a histogram. A last bucket takes all greater values. */
  readonly bounds: readonly number[];
  readonly counts: number[];
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Array(bounds.length + 1).fill(0);
  }

  get count(): number {
    return this.counts.reduce((sum, count) => sum + count);
  }

  add(value: number, times = 1): void {
    const { bounds } = this;
    let i = 0;
    while (i < bounds.length && value > bounds[i]!) i++;
    this.counts[i]! += times;
    this.sum += value * times;
  }
}

// Bounds the number of series that one collection of metrics has. Small metrics stay whole, and the large ones share the
// rest equally. Of those, the series with the highest values stay, so the groups that lag most are never left out.

import type { Buckets, Family, Point } from './family.ts';

export interface Bounded {
  readonly family: Family;
  /** The number of points that are left out. */
  readonly leftOut: number;
}

/** `maxPoints` limits each family, and `maxSeries` all together. A histogram's point has a series for each bucket. */
export function* bounded(families: readonly Family[], maxPoints: number, maxSeries: number): Generator<Bounded> {
  const known = families.map(({ points }) => points.filter((point) => isKnown(point[1])));
  const wanted = known.map((points) => Math.min(points.length, maxPoints) * seriesOfPoint(points));
  const share = fairShare(wanted, maxSeries);
  for (const [i, family] of families.entries()) {
    const all = known[i]!;
    const points = highest(all, Math.min(maxPoints, Math.floor(share / seriesOfPoint(all))));
    yield { family: { ...family, points }, leftOut: all.length - points.length };
  }
}

type Points = ReadonlyArray<Point<number | Buckets>>;

function isKnown(value: number | Buckets | undefined): boolean {
  return typeof value === 'number' || (value?.count ?? 0) > 0;
}

/** A histogram also has a count and a sum. */
function seriesOfPoint(points: Points): number {
  const value = points[0]?.[1];
  return typeof value === 'object' ? value.counts.length + 2 : 1;
}

/** Returns the highest cap for each of `wanted` with which their sum is at most `total`. */
function fairShare(wanted: readonly number[], total: number): number {
  let left = total;
  const rising = wanted.toSorted((a, b) => a - b);
  for (const [i, count] of rising.entries()) {
    const share = Math.floor(left / (rising.length - i));
    if (count > share) return share;
    left -= count;
  }
  return Number.POSITIVE_INFINITY;
}

/** Keeps the order of the points. Among equal values the earlier ones stay, so the choice is the same at each scrape. */
function highest(points: Points, count: number): Points {
  if (points.length <= count) return points;
  if (count === 0) return [];
  const values = new Float64Array(points.length);
  points.forEach(({ 1: value }, i) => {
    values[i] = typeof value === 'number' ? value : value!.count;
  });
  const kept = values.toSorted().subarray(-count);
  const lowest = kept[0]!;
  let equalsLeft = kept.lastIndexOf(lowest) + 1;
  return points.filter((_, i) => values[i]! > lowest || (values[i] === lowest && equalsLeft-- > 0));
}

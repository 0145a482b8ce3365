// Searches a queue for a value that rises with the index, such as the store time. Each probe may read a file, so the
// search interpolates. That takes about half the probes of a binary search.

import type { Steps } from '../log/segment/index.ts';

/** After this many probes the values are too uneven for it, and the search only bisects. */
const MAX_INTERPOLATED = 12;

/** Estimates of the values just outside the range. Bad ones cost a probe or two. */
export interface Estimates {
  readonly before: number;
  readonly after: number;
}

/**
 * Returns the first index in [from, to) whose value is at least `wanted`, or else `to`. An index whose value is -1
 * takes that of the next one. Without `estimates`, this is a plain binary search.
 */
export function* firstReaching(
  valueAt: (index: number) => Steps<number>,
  from: number,
  to: number,
  wanted: number,
  estimates?: Estimates,
): Steps<number> {
  // Values are integers, so the boundary lies half a step below the wanted one.
  const boundary = wanted - 0.5;
  let low = from;
  let high = to;
  // The next probe is where the line through these two points meets the boundary (the secant method).
  let earlierIndex = from - 1;
  let earlierValue = estimates?.before ?? Number.NaN;
  let latestIndex = to;
  let latestValue = estimates?.after ?? Number.NaN;
  for (let probes = 0; low < high; probes++) {
    const slope = (latestIndex - earlierIndex) / (latestValue - earlierValue);
    const guess = Math.round(latestIndex + (boundary - latestValue) * slope);
    const interpolates = estimates !== undefined && probes < MAX_INTERPOLATED && guess >= low - 1 && guess <= high;
    const middle = interpolates ? Math.min(high - 1, Math.max(low, guess)) : Math.floor((low + high) / 2);
    let value = -1;
    for (let index = middle; value < 0 && index < high; index++) value = yield* valueAt(index);
    if (value >= 0 && value < wanted) low = middle + 1;
    else high = middle;
    if (value < 0) continue;
    // The first probe replaces the estimate on its own side. Two equal values would give no slope.
    if (probes === 0 ? value < wanted : value !== latestValue) {
      earlierIndex = latestIndex;
      earlierValue = latestValue;
    }
    latestIndex = middle;
    latestValue = value;
  }
  return low;
}

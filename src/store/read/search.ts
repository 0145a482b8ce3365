// Searches a queue for a value that rises with the index, such as the store time. Each probe may read a file, so the
// search interpolates. That takes about half the probes of a binary search.

import type { Steps } from '../segment/index.ts';

/** After this many probes the values are too uneven for it, and the search only bisects. */
const MAX_INTERPOLATED = 12;

/** Estimates of the values just outside the range. While one is NaN, the search bisects. */
export interface Estimates {
  readonly before: number;
  readonly after: number;
}

export const UNKNOWN_ENDS: Estimates = { before: Number.NaN, after: Number.NaN };

/**
 * Returns the first index in [from, to) whose value is at least `wanted`, or else `to`. An index whose value is -1 takes
 * that of the next one. Without `estimates`, this is a plain binary search.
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
  let below = boundary - (estimates ?? UNKNOWN_ENDS).before;
  let above = (estimates ?? UNKNOWN_ENDS).after - boundary;
  let wasBelow: boolean | undefined;
  for (let probes = 0; low < high; probes++) {
    const guess = Math.round(low - 1 + ((high - low + 1) * below) / (below + above));
    const interpolates = estimates !== undefined && probes < MAX_INTERPOLATED && Number.isFinite(guess);
    const middle = interpolates ? Math.min(high - 1, Math.max(low, guess)) : Math.floor((low + high) / 2);
    let value = -1;
    for (let index = middle; value < 0 && index < high; index++) value = yield* valueAt(index);
    const isBelow = value >= 0 && value < wanted;
    // An end that stays twice in a row loses half its weight (the Illinois method), so both ends close in.
    const weight = interpolates && isBelow === wasBelow ? 0.5 : 1;
    if (isBelow) {
      low = middle + 1;
      below = boundary - value;
      above *= weight;
    } else {
      high = middle;
      if (value >= 0) above = value - boundary;
      below *= weight;
    }
    wasBelow = isBelow;
  }
  return low;
}

// Binary search over a range of integers, which may exceed 32 bits.

/** Returns the first number in `[from, to)` that is reached, or `to`. Every number after a reached one must be reached. */
export function firstReached(from: number, to: number, isReached: (n: number) => boolean): number {
  let low = from;
  let high = to;
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if (isReached(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Like `firstReached`, for a test that has to wait for a read. */
export async function firstReachedAsync(
  from: number,
  to: number,
  isReached: (n: number) => Promise<boolean>,
): Promise<number> {
  let low = from;
  let high = to;
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if (await isReached(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

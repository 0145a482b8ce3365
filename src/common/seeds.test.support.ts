// Slow seeded tests run a part of their seeds for each commit, and all of them for a release.
// `npm test -- --all-seeds` runs the test files that import this one, with all seeds.

/** A test takes one of this many seeds or cases. It is odd, so a stride over bits meets each position in a byte. */
export const STRIDE: number = process.env['GANTRY_ALL_SEEDS'] === '1' ? 1 : 5;

/** Returns how many of a test's seeds run now. */
export function seedCount(all: number): number {
  return Math.ceil(all / STRIDE);
}

// Decides whether ten times the size has cost more than the job needs.

import type { Cost } from './servers.ts';

/** Linear growth gives a factor of 10, and growth with the square one of 100. Periodic work adds to the longer run. */
const MAX_FACTOR = 30;
export const MAX_TURN_MS = 250;
/** A smaller cost says little, so it counts as this much. */
const MIN_CPU_MS = 200;
const MIN_WRITTEN_BYTES = 1_000_000;
/** The larger size may take ten times the memory that the smaller one takes beyond this. */
const IDLE_BYTES = 64_000_000;

/** Returns what is wrong with one phase. `small` is undefined if only one size was run. */
export function faultsOf(small: Cost | undefined, large: Cost, maxTurnMs: number = MAX_TURN_MS): string[] {
  const faults = large.turn.ms > maxTurnMs ? [`a turn took ${large.turn.ms} ms, the limit is ${maxTurnMs}`] : [];
  if (small === undefined) return faults;
  const factors = [
    ['CPU time', large.cpuMs / Math.max(MIN_CPU_MS, small.cpuMs), MAX_FACTOR],
    ['bytes written', large.writtenBytes / Math.max(MIN_WRITTEN_BYTES, small.writtenBytes), MAX_FACTOR],
    ['memory', (large.peakBytes - IDLE_BYTES) / Math.max(IDLE_BYTES / 4, small.peakBytes - IDLE_BYTES), 10],
  ] as const;
  for (const [what, factor, limit] of factors) {
    if (factor > limit) faults.push(`${what} grew by a factor of ${Math.round(factor)}`);
  }
  return faults;
}

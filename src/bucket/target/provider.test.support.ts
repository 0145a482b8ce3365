// Providers for a bucket in memory.

import type { Clock, Random } from '../../common/index.ts';
import type { MemoryProvider } from './memory-bucket.test.support.ts';

/** Each new object is missing from listings for the time that `delayMs` returns. */
export function providerWith(
  clock: Clock,
  condition: MemoryProvider['condition'],
  delayMs: () => number,
): MemoryProvider {
  const listedAtMs = new Map<string, number>();
  return {
    condition,
    onCreated: (key) => void listedAtMs.set(key, clock.monotonic() + delayMs()),
    isListed: (key) => (listedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) <= clock.monotonic(),
  };
}

export interface DrawnProvider extends MemoryProvider {
  /** The broker knows this of such a provider by its address. */
  readonly listsLate: boolean;
}

/** Half of the providers have a conditional PUT, and two in three list objects at once. */
export function drawProvider(clock: Clock, random: Random): DrawnProvider {
  const condition = (['honoured', 'honoured', 'ignored', 'refused'] as const)[random.int(4)]!;
  const maxDelayMs = random.int(3) === 0 ? 1 + random.int(600) : 0;
  return { ...providerWith(clock, condition, () => random.int(maxDelayMs + 1)), listsLate: maxDelayMs > 0 };
}

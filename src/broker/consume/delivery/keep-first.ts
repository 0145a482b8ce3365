// Shortens a read after its records have been selected.

import type { GetResult } from '../../../store/index.ts';

/** Shortens a result to its first `count` records. The next read will begin at the first record that was dropped. */
export function keepFirst(result: GetResult, count: number): void {
  if (count >= result.count) return;
  // The number of batched messages is used only for statistics and quotas, so an estimate is good enough.
  result.batched = Math.round((result.batched * count) / result.count);
  result.nextBeginOffset = result.queueOffsets[count] as GetResult['nextBeginOffset'];
  while (result.count > count) result.totalBytes -= result.sizes[--result.count]!;
}

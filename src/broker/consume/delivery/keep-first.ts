// Shortens a read after its records have been selected.

import type { GetResult } from '../../../store/index.ts';

/** Leaves all but the first `count` records in their queue. */
export function keepFirst(result: GetResult, count: number): void {
  if (count >= result.count) return;
  // This only feeds statistics and quotas, so an estimate will do.
  result.batched = Math.round((result.batched * count) / result.count);
  result.nextBeginOffset = result.queueOffsets[count] as GetResult['nextBeginOffset'];
  while (result.count > count) result.totalBytes -= result.sizes[--result.count]!;
}

// Decides whether copying the waiting messages out of the oldest files is worth it.

import type { HeldRange } from '../../../store/index.ts';
import type { LogHolder } from '../../base/log-holder.ts';

/** All copies together must free this many times what they write. So nothing is copied in circles, and they fit into a full disk. */
const FREED_PER_WRITTEN = 10;

export type CopyPlan =
  /** The log up to `end` can go once these holders have copied their messages out of it. */
  | { readonly end: number; readonly holders: readonly LogHolder[] }
  /** No part of the range is worth its copies, mainly because of this holder. */
  | { readonly blocker: LogHolder };

/**
 * Finds the shortest stretch at the beginning of a range that is worth its copies. A longer stretch never needs fewer
 * copies. So if a stretch is too short for its copies, the next candidate is the shortest that would be long enough.
 * `holders` must be in the order of the log.
 */
export async function planCopies(
  holders: readonly LogHolder[],
  { start, end: limit }: Pick<HeldRange, 'start' | 'end'>,
  fileBytes: number,
): Promise<CopyPlan> {
  const budget = (limit - start) / FREED_PER_WRITTEN;
  for (let end = Math.min(limit, start + fileBytes); ;) {
    const inside = holders.filter(({ position }) => position < end);
    let written = 0;
    let largest = { holder: inside[0]!, bytes: 0 };
    for (const holder of inside) {
      // What cannot be read cannot be copied, and its holder must still be named.
      const bytes = await holder.bytesToCopy(end, budget - written).catch(() => Number.POSITIVE_INFINITY);
      if (bytes > largest.bytes) largest = { holder, bytes };
      written += bytes;
      if (written > budget) return { blocker: largest.holder };
    }
    const enough = Math.min(limit, start + Math.ceil((written * FREED_PER_WRITTEN) / fileBytes) * fileBytes);
    if (enough <= end) return { end, holders: inside };
    end = enough;
  }
}

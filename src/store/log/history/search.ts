// Finds where two logs diverge, with a few questions to the other one. A record in both logs proves all before it,
// so a binary search is enough. Positions may be physical offsets or the indexes of DLedger entries.

/** What the comparison of one place has shown. */
export interface Probe {
  /** Whether both logs have the same record there. */
  readonly isShared: boolean;
  /** The positions [start, end) to which the answer applies, such as those of one piece in a bucket. */
  readonly start: number;
  readonly end: number;
  /** The positions [from, to) that the other log has, if it says so in its answer. */
  readonly extent?: readonly [from: number, to: number];
}

export interface Comparison {
  /** The logs are equal up to here. Without a shared record, this is where the search began. */
  readonly sharedEnd: number;
  /** Whether a record was found in both logs. */
  readonly isProven: boolean;
}

/** Searches the positions [from, to). `probe` compares the logs at `at`; nothing from `limit` on is shared. */
export async function findSharedEnd(
  from: number,
  to: number,
  probe: (at: number, limit: number) => Promise<Probe>,
): Promise<Comparison> {
  let low = from;
  let high = to;
  let sharedEnd: number | undefined;
  // The search begins at the end of the shorter log, because the logs are usually equal up to there.
  for (let at = high - 1; low < high;) {
    const { isShared, start, end, extent: [theirFrom, theirTo] = [from, to] } = await probe(at, high);
    if (isShared) sharedEnd = end;
    else high = Math.min(at, start);
    [low, high] = [Math.max(low, sharedEnd ?? low, theirFrom), Math.min(high, theirTo)];
    at = at >= theirTo ? high - 1 : low + Math.floor((high - low) / 2);
  }
  return { sharedEnd: sharedEnd ?? from, isProven: sharedEnd !== undefined };
}

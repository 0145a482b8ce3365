// An epoch is the term of office of one elected master. Only that master writes in it, so the epochs of two logs show
// where they diverge without a look at their bytes. A slave still compares a record before it appends.

export interface Epoch {
  readonly epoch: number;
  readonly startOffset: number;
}

export type EpochEntry = { epoch: number; startOffset: number; endOffset: number };

export function withEnds(epochs: readonly Epoch[], end: number): EpochEntry[] {
  return epochs.map((entry, i) => ({ ...entry, endOffset: epochs[i + 1]?.startOffset ?? end }));
}

/**
 * Finds the last epoch that two logs share, and returns the lower of its two end offsets. Returns undefined if the
 * epochs don't show how far the logs agree.
 */
export function commonEnd(ours: readonly EpochEntry[], theirs: readonly EpochEntry[]): number | undefined {
  const byEpoch = new Map(theirs.map((entry) => [entry.epoch, entry]));
  const own = ours.findLast(({ epoch }) => byEpoch.has(epoch));
  if (own === undefined) return undefined;
  const other = byEpoch.get(own.epoch)!;
  // A Java broker ignores an epoch that follows an empty one, and attributes its bytes to the empty one. If one of our
  // later epochs may be hidden in the other list in this way, the epochs prove nothing.
  const isHidden = (later: Epoch): boolean =>
    later.epoch > own.epoch &&
    theirs.some(({ epoch, startOffset }) => epoch < later.epoch && startOffset === later.startOffset);
  if (ours.some(isHidden)) return undefined;
  // A restarted Java master moves the start of its epoch to the end of its log, although the bytes before it stay.
  return other.startOffset === own.startOffset ? Math.min(own.endOffset, other.endOffset) : undefined;
}

export function follows(next: Epoch, last: Epoch | undefined): boolean {
  return last === undefined || (next.epoch > last.epoch && next.startOffset >= last.startOffset);
}

// Says which dead letters of one queue are settled, that is, replayed or dropped, beyond the offset of the group
// `gantry-replay-GROUP`. A broker saves these ranges, and tells them to a replay, which skips them.

import { firstReached } from '../common/index.ts';
import type { LetterRange } from '../protocol/index.ts';

export interface LetterPlace {
  readonly queueOffset: number;
  readonly physicalOffset: number;
}

export class SettledLetters {
  /** The ranges ascend, and do not overlap. */
  readonly ranges: readonly LetterRange[];

  constructor(ranges: readonly LetterRange[]) {
    this.ranges = ranges;
  }

  /** Returns the range that has a queue offset, if there is one. */
  rangeAt(queueOffset: number): LetterRange | undefined {
    const { ranges } = this;
    const range = ranges[firstReached(0, ranges.length, (at) => ranges[at]![1] >= queueOffset)];
    return range !== undefined && range[0] <= queueOffset ? range : undefined;
  }

  has({ physicalOffset, queueOffset }: LetterPlace): boolean {
    const range = this.rangeAt(queueOffset);
    return range !== undefined && (queueOffset < range[1] || physicalOffset === range[2]);
  }

  /** Counts the letters from the queue offset `from` up to, but not including, `to`. */
  count(from: number, to: number): number {
    let count = 0;
    for (const [first, last] of this.ranges) count += Math.max(0, Math.min(to, last + 1) - Math.max(from, first));
    return count;
  }
}

// A copy lane for any disk. Its ranges are read one after another, so any event can come between two of them.

import type { CopyLane } from './file-system.ts';

export function simulatedCopyLane(takes: () => boolean): CopyLane {
  return {
    takes,
    gather(file, ranges, target, at, done) {
      const readFrom = (range: number, total: number): void => {
        const length = ranges[range + 1]!;
        // The real lane, too, reports a failed read only as a short one.
        file.read(target, at + total, length, ranges[range]!, (_, got) => {
          if (got < length || range + 2 === ranges.length) done(undefined, total + got);
          else readFrom(range + 2, total + got);
        });
      };
      readFrom(0, 0);
    },
    close: () => Promise.resolve(),
  };
}

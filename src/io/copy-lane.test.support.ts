// A copy lane for any disk. Its ranges are read one after another, so any event can come between two of them.

import type { CopyLane } from './file-system.ts';

const MAX_WRITES = 4;

/** `partOf` says how many bytes of a write the system takes. */
export function simulatedCopyLane(
  takes: () => boolean,
  partOf: (length: number) => number = (length) => length,
): CopyLane {
  /** The first one is under way. Each is told whether the one before it has failed. */
  const writes: Array<(isSkipped: boolean) => void> = [];
  return {
    takesRead: takes,
    takesWrite: takes,
    get hasRoom() {
      return writes.length < MAX_WRITES;
    },
    write(file, source, at, length, position, done) {
      const end = (written: number): void => {
        writes.shift();
        done(undefined, written);
        writes[0]?.(written < length);
      };
      writes.push((isSkipped) => {
        const part = isSkipped ? 0 : partOf(length);
        if (isSkipped) end(0);
        else file.write(source, at, part, position, (error) => end(error === undefined ? part : 0));
      });
      if (writes.length === 1) writes[0]!(false);
    },
    collectWrites() {},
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

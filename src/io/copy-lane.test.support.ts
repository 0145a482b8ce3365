// A copy lane for any disk. Its writes run one after another, so any event can come between two of them.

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
    close: () => Promise.resolve(),
  };
}

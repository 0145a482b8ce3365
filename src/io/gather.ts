// Reads several ranges of a file, so that they follow each other in one buffer. A list of ranges holds a position and a
// positive length for each. The result is the number of bytes up to the end of the first short read.

import type { GantryError } from '../common/index.ts';
import type { DoneBytes, FileHandle } from './file-system.ts';

export function gatheredBytes(ranges: readonly number[]): number {
  let bytes = 0;
  for (let i = 1; i < ranges.length; i += 2) bytes += ranges[i]!;
  return bytes;
}

/** Reads only what the page cache has, up to the first miss. */
export function gatherCached(file: FileHandle, ranges: readonly number[], target: Uint8Array, at: number): number {
  let total = 0;
  for (let i = 0; i < ranges.length; i += 2) {
    const length = ranges[i + 1]!;
    const got = file.readCached?.(target, at + total, length, ranges[i]!) ?? 0;
    total += got;
    if (got < length) break;
  }
  return total;
}

/** Reads all ranges in parallel, off the event loop. `done` runs when nothing writes to `target` any more. */
export function gather(file: FileHandle, ranges: readonly number[], target: Uint8Array, done: DoneBytes): void {
  let pending = ranges.length / 2;
  let total = gatheredBytes(ranges);
  let failure: GantryError | undefined;
  let end = 0;
  for (let i = 0; i < ranges.length; i += 2) {
    const at = end;
    const length = ranges[i + 1]!;
    end += length;
    file.read(target, at, length, ranges[i]!, (error, got) => {
      if (got < length && at + got < total) {
        total = at + got;
        failure = error;
      }
      if (--pending === 0) done(failure, total);
    });
  }
}

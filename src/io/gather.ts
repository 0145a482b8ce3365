// Reads several ranges of a file, so that they follow each other in one buffer. A list of ranges holds a position and a
// positive length for each. The result is the number of bytes up to the end of the first short read.

import type { GantryError } from '../common/index.ts';
import { cachedBatch, MAX_BATCH } from './cached-batch.ts';
import type { DoneBytes, FileHandle } from './file-system.ts';

export function gatheredBytes(ranges: readonly number[]): number {
  let bytes = 0;
  for (let i = 1; i < ranges.length; i += 2) bytes += ranges[i]!;
  return bytes;
}

/** A batch takes two system calls, so fewer ranges are read singly. */
const MIN_BATCH = 4;

/**
 * Reads only what the page cache has, up to the first miss. Each miss makes the system fetch its range, outside any
 * budget. So a batch of ranges is tried only after a single read has found the one before them.
 */
export function gatherCached(file: FileHandle, ranges: readonly number[], target: Uint8Array, at: number): number {
  let total = 0;
  for (let i = 0; i < ranges.length;) {
    const length = ranges[i + 1]!;
    const got = file.readCached(target, at + total, length, ranges[i]!);
    total += got;
    if (got < length) break;
    i += 2;
    const count = Math.min(MAX_BATCH, (ranges.length - i) / 2);
    if (count < MIN_BATCH || file.fd < 0) continue;
    const whole = cachedBatch()?.read(file.fd, ranges, i, count, target, at + total) ?? 0;
    for (const end = i + 2 * whole; i < end; i += 2) total += ranges[i + 1]!;
    // The system may refuse a batch altogether, so only one that has read something proves a miss.
    if (whole > 0 && whole < count) break;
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

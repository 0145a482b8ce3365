// Damages the files of a store as a disk would, and reads them back for comparisons.

import type { Random } from '../../../common/index.ts';
import { type FileSystem, readWhole } from '../../../io/index.ts';
import { segmentName, segmentNames } from '../../log/segment/index.ts';

/** Replaces bytes of a file with what `change` makes of them, durably. */
export function alter(
  fs: FileSystem,
  path: string,
  at: number,
  length: number,
  change: (bytes: Uint8Array) => unknown,
): void {
  const file = fs.open(path, 'write');
  const bytes = new Uint8Array(length);
  file.readSync(bytes, 0, length, at);
  change(bytes);
  file.writeSync(bytes, 0, length, at);
  file.syncSync();
  file.close();
}

export function flip(fs: FileSystem, path: string, at: number, bit = 0): void {
  alter(fs, path, at, 1, (bytes) => bytes.fill(bytes[0]! ^ (1 << bit)));
}

/** Flips `count` different bits anywhere below `end`: in bodies, heads, properties and fillers. */
export function flipMany(
  fs: FileSystem,
  folder: string,
  fileSize: number,
  end: number,
  count: number,
  random: Random,
): void {
  const bits = new Set<number>();
  while (bits.size < count) bits.add(random.int(end * 8));
  for (const bit of bits) {
    const offset = bit >>> 3;
    flip(fs, `${folder}/${segmentName(offset - (offset % fileSize))}`, offset % fileSize, bit & 7);
  }
}

/** Returns the bytes of a log below `end`, as they lie in its files. */
export function logBytes(fs: FileSystem, folder: string, end: number): Buffer {
  const names = segmentNames(fs, folder).sort();
  return Buffer.concat(names.map((name) => readWhole(fs, `${folder}/${name}`)!)).subarray(0, end);
}

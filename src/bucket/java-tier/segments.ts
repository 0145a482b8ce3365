// Reads the files of a tier. A file is open only during a read, since a tier may have hundreds of thousands.

import { firstReached, GantryError, promised } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import type { Segment } from './tier-list.ts';

/** @throws GantryError IO, including when the file is too short. */
export async function readFile(fs: FileSystem, path: string, position: number, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  const file = fs.open(path, 'read');
  const got = await promised<number>((done) => file.read(bytes, 0, length, position, done)).finally(() => file.close());
  if (got < length) throw new GantryError('IO', `${path} ends before byte ${position + length}`);
  return bytes;
}

/** Returns the segment of a stream that holds a position. */
export function segmentOf(segments: readonly Segment[], position: number): Segment | undefined {
  const segment = segments[firstReached(0, segments.length, (i) => segments[i]!.base > position) - 1];
  return segment !== undefined && position < endOf(segment) ? segment : undefined;
}

export function endOf({ base, size }: Segment): number {
  return base + size;
}

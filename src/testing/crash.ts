// Leaves a broker's in-memory disk in the state that a kill or a power failure would cause.

import { is, type Random, type Rule } from '../common/index.ts';
import type { MemoryFileSystem } from '../io/index.ts';

/**
 * After a `kill`, the disk keeps everything written. After a `power cut`, the seed decides which unsynced data
 * survives.
 */
export type CrashKind = 'kill' | 'power cut';

export const CRASH_KIND: Rule = is.oneOf('kill', 'power cut');

/** Returns a disk with what has survived. */
export function crashDisk(disk: MemoryFileSystem, kind: CrashKind, random: Random): MemoryFileSystem {
  if (kind === 'kill') disk.kill(random);
  else disk.powerCut(random);
  // All handles are invalid from here on, so the old broker can't change the disk.
  const survivor = disk.successor();
  // Fail the writes and syncs that were under way, or the old broker's stop would wait for them for ever.
  disk.failInterrupted();
  return survivor;
}

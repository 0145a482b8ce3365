// Tells whether a process still runs, for files that name their owner by its id.

import { readFileSync } from 'node:fs';
import { attempt } from '../common/index.ts';

/** Whether a process has this id. Ids are reused, so it may not be the process that the caller has in mind. */
export function isAlive(pid: number): boolean {
  // A zombie has ended, but keeps its id until its parent waits for it, which the first process of a container may never
  // do. While it has more than one thread, another thread may still be writing.
  const fields = statFields(pid);
  if (fields?.[0] === 'Z' && Number(fields[17]) <= 1) return false;
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM means that the process exists, and belongs to someone else.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** Returns the fields of /proc/PID/stat from the third on, or undefined if there is no such file. */
function statFields(pid: number): string[] | undefined {
  return attempt(() => {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The second field is a name in parentheses, which may hold anything.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  });
}

/**
 * Returns when a process started, in ticks since the boot. This distinguishes it from a later process with the same id.
 * It works only on Linux.
 */
export function startMark(pid: number): string | undefined {
  return statFields(pid)?.[19];
}

/** Returns the present parent of a process. It works only on Linux. */
export function parentOf(pid: number): number | undefined {
  const parent = statFields(pid)?.[1];
  return parent === undefined ? undefined : Number(parent);
}

// Reads the CPU time and memory of a process from /proc, so it works on Linux only.

import { readFileSync } from 'node:fs';

/** Linux calls this USER_HZ. */
const TICKS_PER_SECOND = 100;

/** Returns the CPU time of a process so far, user and system, in µs. */
export function cpuMicros(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
  // The name in parentheses may hold blanks; utime and stime are fields 14 and 15.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return ((Number(fields[11]) + Number(fields[12])) * 1_000_000) / TICKS_PER_SECOND;
}

/** Resident memory is given in MB (10⁶ bytes): the total, and the anonymous part (heap, stacks, buffers). */
export interface Memory {
  rssMb: number;
  anonMb: number;
}

export function memory(pid: number): Memory {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  const kib = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0);
  return { rssMb: (kib('VmRSS') * 1024) / 1e6, anonMb: (kib('RssAnon') * 1024) / 1e6 };
}

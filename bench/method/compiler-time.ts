import { readdirSync, readFileSync } from 'node:fs';
import { attempt } from '../../src/common/index.ts';

export const COMPILER_SHARE = 'JVM compiler % of a core';
/** A warm-up at a fixed rate lasts until a JVM's compiler takes less than this percentage of a core. */
export const MAX_COMPILER_SHARE = 5;

/** Returns the CPU time of a JVM's compiler threads. It is 0 for any other process. */
export function compilerMicros(pid: number): number {
  let nanos = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    // A thread may end at any time.
    const read = (name: string): string =>
      attempt(() => readFileSync(`/proc/${pid}/task/${thread}/${name}`, 'latin1')) ?? '';
    if (/^C[12] Compiler/.test(read('comm'))) nanos += Number(read('schedstat').split(' ')[0]);
  }
  return nanos / 1000;
}

// Tells how much memory this process may use. The default sizes of budgets and caches follow it.
//
// `process.constrainedMemory` won't do. It takes a soft limit (memory.high, or Docker's --memory-reservation under
// cgroup v1) for the limit, and misses that of a parent, such as a systemd slice or a pod.

import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { attempt } from './errors.ts';

const ROOT = '/sys/fs/cgroup';

/** Returns the machine's memory, or the limit of this process's control group if that is lower. */
export function memoryLimit(): number {
  const read = (path: string): string => attempt(() => readFileSync(path, 'utf8')) ?? '';
  return Math.min(totalmem(), controlGroupLimit(read));
}

/** Returns the lowest hard limit of the group and its ancestors, or Infinity. `read` returns '' for a missing file. */
export function controlGroupLimit(read: (path: string) => string): number {
  const groups = read('/proc/self/cgroup');
  const v1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(groups)?.[1];
  const names = (v1 ?? /^0::(.*)$/m.exec(groups)?.[1] ?? '').split('/').filter((name) => name !== '');
  const limits: Array<string | undefined> = [];
  // A container may have its own group mounted as the root, whatever its path is.
  for (let depth = 0; depth <= names.length; depth++) {
    const folder = [v1 === undefined ? ROOT : `${ROOT}/memory`, ...names.slice(0, depth)].join('/');
    limits.push(read(`${folder}/${v1 === undefined ? 'memory.max' : 'memory.limit_in_bytes'}`));
    // This also covers the ancestors that a container can't see. Version 2 has nothing like it.
    if (v1 !== undefined) limits.push(/^hierarchical_memory_limit (\d+)$/m.exec(read(`${folder}/memory.stat`))?.[1]);
  }
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

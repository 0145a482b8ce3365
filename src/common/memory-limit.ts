// Tells how much memory this process may use. The default sizes of budgets and caches follow it.
//
// `process.constrainedMemory` won't do. It takes Docker's --memory-reservation under cgroup v1 for the limit, and misses
// that of a parent, such as a systemd slice or a pod.

import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { attempt } from './errors.ts';

const CONTROL_GROUPS = '/sys/fs/cgroup';

/** Returns the machine's memory, or the limit of this process's control group if that is lower. */
export function memoryLimit(): number {
  return Math.min(totalmem(), controlGroupLimit(readOrEmpty));
}

/** Leaves out `memory.high`, which only slows a process down, and so is no reason to refuse anything. */
export function hardMemoryLimit(): number {
  return Math.min(
    totalmem(),
    controlGroupLimit((path) => (path.endsWith('.high') ? '' : readOrEmpty(path))),
  );
}

/** Returns how many bytes of long-lived objects fit into this process's heap. */
export function heapLimit(): number {
  return oldSpaceLimit(
    getHeapStatistics().heap_size_limit,
    [process.env['NODE_OPTIONS'], ...process.execArgv].join(' '),
  );
}

/**
 * V8 reports only the limit of the whole heap, which includes up to 192 MiB for short-lived objects. That is a large
 * part only if Node's `options` have lowered the limit for the long-lived objects.
 */
export function oldSpaceLimit(heapBytes: number, options: string): number {
  const mebibytes = Number([...options.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]);
  return mebibytes > 0 ? Math.min(heapBytes, mebibytes * 2 ** 20) : 0.9 * heapBytes;
}

/** Returns the lowest limit of the group and its ancestors, or Infinity. `read` returns '' for a missing file. */
export function controlGroupLimit(read: (path: string) => string): number {
  const { folders, isV1 } = controlGroupFolders(read);
  const limits: Array<string | undefined> = [];
  for (const folder of folders) {
    limits.push(read(`${folder}/${isV1 ? 'memory.limit_in_bytes' : 'memory.max'}`));
    // This also covers the ancestors that a container can't see. Version 2 has nothing like it.
    if (isV1) limits.push(/^hierarchical_memory_limit (\d+)$/m.exec(read(`${folder}/memory.stat`))?.[1]);
    else limits.push(read(`${folder}/memory.high`));
  }
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

/** Returns the folders of this process's group and of its ancestors. */
function controlGroupFolders(read: (path: string) => string): { folders: string[]; isV1: boolean } {
  const groups = read('/proc/self/cgroup');
  const v1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(groups)?.[1];
  const names = (v1 ?? /^0::(.*)$/m.exec(groups)?.[1] ?? '').split('/').filter((name) => name !== '');
  // A container may have its own group mounted as the root, whatever its path is.
  const folders = [v1 === undefined ? CONTROL_GROUPS : `${CONTROL_GROUPS}/memory`];
  for (const name of names) folders.push(`${folders.at(-1)}/${name}`);
  return { folders, isV1: v1 !== undefined };
}

function readOrEmpty(path: string): string {
  return attempt(() => readFileSync(path, 'utf8')) ?? '';
}

// Finds the control groups of Linux that can limit this process.

import { readFileSync } from 'node:fs';
import { attempt } from './errors.ts';

const ROOT = '/sys/fs/cgroup';

export function readOrEmpty(path: string): string {
  return attempt(() => readFileSync(path, 'utf8')) ?? '';
}

/** Returns the folders of this process's group and of its ancestors. `read` returns '' for a missing file. */
export function controlGroupFolders(
  controller: 'cpu' | 'memory',
  read: (path: string) => string,
): { folders: string[]; isV1: boolean } {
  const groups = read('/proc/self/cgroup');
  const v1 = new RegExp(String.raw`^\d+:(?:\w+,)*${controller}(?:,\w+)*:(.*)$`, 'm').exec(groups)?.[1];
  const names = (v1 ?? /^0::(.*)$/m.exec(groups)?.[1] ?? '').split('/').filter((name) => name !== '');
  // A container may have its own group mounted as the root, whatever its path is.
  const folders = [v1 === undefined ? ROOT : `${ROOT}/${controller}`];
  for (const name of names) folders.push(`${folders.at(-1)}/${name}`);
  return { folders, isV1: v1 !== undefined };
}

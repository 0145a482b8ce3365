// Tells how many cores this process may use. Node 20 ignores the CPU limit of a container.

import { availableParallelism } from 'node:os';
import { controlGroupFolders, readOrEmpty } from './control-group.ts';

/** The result has a fraction if the limit of the control group has one. */
export function coreLimit(): number {
  return Math.min(availableParallelism(), controlGroupCores(readOrEmpty));
}

/** Returns the lowest limit of the group and its ancestors, or Infinity. */
export function controlGroupCores(read: (path: string) => string): number {
  const { folders, isV1 } = controlGroupFolders('cpu', read);
  const limits = folders.map((folder) => {
    // Without a limit, the quota is -1 or "max".
    const [quota, period] = isV1
      ? [read(`${folder}/cpu.cfs_quota_us`), read(`${folder}/cpu.cfs_period_us`)]
      : read(`${folder}/cpu.max`).split(' ');
    return Number(quota) / Number(period);
  });
  return Math.min(...limits.filter((cores) => cores > 0));
}

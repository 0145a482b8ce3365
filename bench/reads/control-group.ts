// Gives a broker the memory and the disk of a small cloud machine, through Linux's control groups (version 1 or 2).
// That needs root. The new groups lie below those of this process, so every limit that holds here holds there too.

import { existsSync, mkdirSync, readFileSync, realpathSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface MachineLimits {
  /** It includes the page cache. */
  memoryBytes: number;
  /** Reads and writes may each have these rates. */
  diskBytesPerSecond: number;
  diskOperationsPerSecond: number;
}

export class ControlGroup {
  readonly #folders: string[] = [];

  /** Limits the disk that holds `folder`. @throws if this process may not create such a group. */
  constructor(folder: string, limits: MachineLimits) {
    const { memoryBytes, diskBytesPerSecond: bytes, diskOperationsPerSecond: operations } = limits;
    const disk = diskOf(folder);
    const own = readFileSync('/proc/self/cgroup', 'utf8');
    const pathIn = (controller: string): string | undefined =>
      new RegExp(`^\\d+:${controller}:(.*)`, 'm').exec(own)?.[1];
    try {
      if (pathIn('memory') === undefined) {
        const rates = `${disk} rbps=${bytes} wbps=${bytes} riops=${operations} wiops=${operations}`;
        this.#create(pathIn('')!, { 'memory.max': memoryBytes, 'io.max': rates });
        return;
      }
      this.#create(`memory${pathIn('memory')}`, { 'memory.limit_in_bytes': memoryBytes });
      this.#create(`blkio${pathIn('blkio')}`, {
        'blkio.throttle.read_bps_device': `${disk} ${bytes}`,
        'blkio.throttle.write_bps_device': `${disk} ${bytes}`,
        'blkio.throttle.read_iops_device': `${disk} ${operations}`,
        'blkio.throttle.write_iops_device': `${disk} ${operations}`,
      });
    } catch (cause) {
      this.remove();
      throw new Error('a control group with limits for memory and disk cannot be created here', { cause });
    }
  }

  /** Moves this process into the group, so that a child starts there and sizes itself by the limit. */
  enter(): void {
    for (const folder of this.#folders) writeFileSync(join(folder, 'cgroup.procs'), String(process.pid));
  }

  leave(): void {
    for (const folder of this.#folders) writeFileSync(join(dirname(folder), 'cgroup.procs'), String(process.pid));
  }

  /** The group's processes must have ended. */
  remove(): void {
    for (const folder of this.#folders.splice(0)) rmdirSync(folder);
  }

  #create(parent: string, files: Record<string, string | number>): void {
    const folder = join('/sys/fs/cgroup', parent, `gantry-bench-${process.pid}`);
    mkdirSync(folder);
    this.#folders.push(folder);
    for (const [name, value] of Object.entries(files)) writeFileSync(join(folder, name), String(value), { flag: 'r+' });
  }
}

/** Returns the `major:minor` of the whole disk, because a partition takes no limit. */
function diskOf(folder: string): string {
  const { dev } = statSync(folder);
  const device = realpathSync(`/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}`);
  const disk = existsSync(join(device, 'partition')) ? dirname(device) : device;
  return readFileSync(join(disk, 'dev'), 'utf8').trim();
}

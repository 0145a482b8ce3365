// Lets the disk of this process be full, without a mount or privileges. Until then it is half full, whatever the
// machine's own disk says. Writes to mapped memory cannot be caught, so a broker needs gantrySegments=buffered for it.

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const LAST_STANDARD_STREAM = 2;
let isFull = false;

export function setDiskFull(full: boolean): void {
  isFull = full;
}

/** As on a real disk, bytes that a file already has room for can be written again. */
function failure(fd: number, length: unknown, position: unknown): Error | undefined {
  if (!isFull || fd <= LAST_STANDARD_STREAM) return undefined;
  if (
    typeof length === 'number' &&
    typeof position === 'number' &&
    position + length <= 512 * fs.fstatSync(fd).blocks
  ) {
    return undefined;
  }
  return Object.assign(new Error('ENOSPC: no space left on device, write'), {
    code: 'ENOSPC',
    errno: -28,
    syscall: 'write',
  });
}

const { statfsSync, write, writeSync } = fs;
Object.assign(fs, {
  statfsSync(path: string) {
    const real = statfsSync(path);
    const free = isFull ? 0 : Math.floor(real.blocks / 2);
    return { ...real, bfree: free, bavail: free };
  },
  writeSync(fd: number, ...rest: unknown[]) {
    const error = failure(fd, rest[2], rest[3]);
    if (error !== undefined) throw error;
    return Reflect.apply(writeSync, fs, [fd, ...rest]);
  },
  write(fd: number, ...rest: unknown[]) {
    const error = failure(fd, rest[2], rest[3]);
    if (error === undefined) Reflect.apply(write, fs, [fd, ...rest]);
    else setImmediate(rest.at(-1) as (error: Error) => void, error);
  },
});
syncBuiltinESMExports();

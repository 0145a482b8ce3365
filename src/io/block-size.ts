// Linux counts the blocks of a disk in f_frsize. f_bsize is the best size of a transfer: usually the same, but 1 MiB
// on a folder that Docker Desktop shares. Older versions of Node report only f_bsize, so statvfs is called by FFI.

import { attempt, lazy, loadKoffi } from '../common/index.ts';

const USUAL_BYTES = 4096;
/** More than any `struct statvfs` has. Its first two fields are f_bsize and f_frsize. */
const STRUCT_LONGS = 64;

const statvfs = lazy(() => {
  if (process.platform !== 'linux') return undefined;
  return attempt(() => {
    const prototype = 'int statvfs(const char *path, _Out_ unsigned long *fields)';
    return loadKoffi().load(null).func(prototype) as (path: string, fields: number[]) => number;
  });
});

/** Returns the unit of the counts in a result of statfs for `path`. */
export function blockBytes(path: string, { bsize, frsize }: { bsize: number; frsize?: number }): number {
  if (frsize) return frsize;
  if (bsize <= USUAL_BYTES) return bsize;
  const fields = new Array<number>(STRUCT_LONGS).fill(0);
  return statvfs()?.(path, fields) === 0 ? Number(fields[1]) || bsize : bsize;
}

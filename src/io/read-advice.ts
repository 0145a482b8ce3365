// Turns off Linux's read-ahead by FFI (koffi, optional). A read-ahead can be as large as 8 MiB, and a sync on the same
// disk waits until all of it has been read.
//
//   POSIX_FADV_RANDOM 1

import { loadKoffi } from '../common/index.ts';

const RANDOM = 1;

type Advise = (fd: number, offset: number, length: number, advice: number) => number;
let advise: Advise | undefined;
let isLoaded = false;

function load(): Advise | undefined {
  if (process.platform !== 'linux') return undefined;
  try {
    const koffi = loadKoffi() as { load(path: null): { func(prototype: string): unknown } };
    const prototype = 'int posix_fadvise(int fd, int64_t offset, int64_t length, int advice)';
    return koffi.load(null).func(prototype) as Advise;
  } catch {
    return undefined;
  }
}

/** Turns the system's read-ahead off for an open file. Where that is not possible, nothing happens. */
export function adviseRandom(fd: number): void {
  if (!isLoaded) {
    isLoaded = true;
    advise = load();
  }
  advise?.(fd, 0, 0, RANDOM);
}

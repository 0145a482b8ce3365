// Tells Linux how a file is used: posix_fadvise, called by FFI (koffi, optional).

import { attempt, lazy, loadKoffi } from '../common/index.ts';

export const Advice = {
  /** Turns read-ahead off. It can be as large as 8 MiB, and a sync on the same disk waits until all of it is read. */
  RANDOM: 1,
  /** Begins to read a range into the page cache. */
  WILLNEED: 3,
  /** Drops the clean pages of a range from the page cache. */
  DONTNEED: 4,
} as const;

type Fadvise = (fd: number, offset: number, length: number, advice: number) => number;

const fadvise = lazy(() => {
  if (process.platform !== 'linux') return undefined;
  return attempt(() => {
    const prototype = 'int posix_fadvise(int fd, int64_t offset, int64_t length, int advice)';
    return loadKoffi().load(null).func(prototype) as Fadvise;
  });
});

/** Returns whether the system has taken the advice. A length of 0 means up to the end of the file. */
export function advise(fd: number, advice: number, position: number, length: number): boolean {
  return fadvise()?.(fd, position, length, advice) === 0;
}

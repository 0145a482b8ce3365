// Two Linux calls about the page cache that Node lacks, by FFI (koffi, optional). Without them reads are only slower.

import { createRequire } from 'node:module';

const POSIX_FADV_RANDOM = 1;
const RWF_NOWAIT = 8;

interface Koffi {
  load(path: null): { func(...signature: unknown[]): (...values: unknown[]) => number };
  struct(fields: object): unknown;
  pointer(type: unknown): unknown;
}

interface Calls {
  advise?: (fd: number, offset: number, length: number, advice: number) => number;
  read?: (fd: number, range: { base: Uint8Array; length: number }, count: 1, position: number, flags: number) => number;
}

let loaded: Calls | undefined;

function calls(): Calls {
  if (loaded !== undefined) return loaded;
  loaded = {};
  if (process.platform !== 'linux') return loaded;
  try {
    const koffi = createRequire(import.meta.url)('koffi') as Koffi;
    const libc = koffi.load(null);
    loaded.advise = libc.func('int posix_fadvise(int fd, int64_t offset, int64_t length, int advice)');
    const range = koffi.pointer(koffi.struct({ base: 'void *', length: 'size_t' }));
    loaded.read = libc.func('preadv64v2', 'intptr_t', ['int', range, 'int', 'int64_t', 'int']);
  } catch {
    // No koffi, or a C library without the call.
  }
  return loaded;
}

/** Turns off read-ahead for an open file. It can be as large as 8 MiB, and a sync waits for all of it. */
export function adviseRandom(fd: number): void {
  calls().advise?.(fd, 0, 0, POSIX_FADV_RANDOM);
}

/** Reads from the page cache, and never waits for a disk. False unless all `length` bytes were there. */
export function readCached(fd: number, target: Uint8Array, length: number, position: number): boolean {
  return length <= target.length && calls().read?.(fd, { base: target, length }, 1, position, RWF_NOWAIT) === length;
}

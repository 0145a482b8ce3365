// Asks which pages of a file are in the page cache, without loading any. That is Linux's mincore on a short-lived
// mapping, called by FFI (koffi, optional).
//
//   PROT_READ 1  MAP_SHARED 1  MAP_FAILED -1

import { attempt, lazy, loadKoffi } from '../common/index.ts';

type Call = (...args: Array<number | bigint | Uint8Array>) => number | bigint;

const systemCalls = lazy(() => {
  if (process.platform !== 'linux' || !['x64', 'arm64'].includes(process.arch)) return undefined;
  return attempt(() => {
    const library = (loadKoffi() as unknown as { load(path: null): { func(prototype: string): Call } }).load(null);
    return {
      getpagesize: library.func('int getpagesize()'),
      mmap: library.func('intptr_t mmap(intptr_t at, size_t length, int prot, int flags, int fd, int64_t offset)'),
      mincore: library.func('int mincore(intptr_t at, size_t length, void *pages)'),
      munmap: library.func('int munmap(intptr_t at, size_t length)'),
    };
  });
});

/** Implements `FileHandle.cachedPages`. */
export function cachedPages(fd: number, position: number, length: number): Uint8Array | undefined {
  const system = systemCalls();
  const address = system?.mmap(0, length, 1, 1, fd, position) ?? -1;
  if (system === undefined || address === -1) return undefined;
  const pages = new Uint8Array(Math.ceil(length / Number(system.getpagesize())));
  const result = system.mincore(address, length, pages);
  system.munmap(address, length);
  return result === 0 ? pages : undefined;
}

import type { MemoryFileSystem } from '../../src/io/index.ts';

/** Returns a function that counts the syncs since this call, of the files and folders whose path matches. */
export function countSyncs(disk: MemoryFileSystem, path: RegExp = /./): () => number {
  let count = 0;
  const earlier = disk.onOperation;
  disk.onOperation = (operation, name) => {
    earlier?.(operation, name);
    if ((operation === 'sync' || operation === 'syncDirectory') && path.test(name)) count++;
  };
  return () => count;
}

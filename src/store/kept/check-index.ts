// Checks the index of a kept file without a store.

import type { FileSystem } from '../../io/index.ts';
import { ByteCache } from '../sections/index.ts';
import { IndexDamage, KeptFile, readDirectory } from './kept-file.ts';
import type { KeptName } from './names.ts';

/** Tells whether the kept file at `path` has an index whose checksums are all right. @throws GantryError IO */
export async function hasIntactIndex(fs: FileSystem, path: string, name: KeptName): Promise<boolean> {
  const directory = await readDirectory(fs, path, name.name);
  if (directory === undefined) return false;
  const file = new KeptFile(
    { fs, cache: new ByteCache(() => 0), recover: async () => undefined },
    path,
    name,
    directory,
  );
  try {
    await file.checkIndex();
    return true;
  } catch (error) {
    if (error instanceof IndexDamage) return false;
    throw error;
  }
}

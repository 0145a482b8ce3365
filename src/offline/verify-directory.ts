import { checkArgument, GantryError, is } from '../common/index.ts';
import { type Disk, type FileSystem, nodeFileSystem } from '../io/index.ts';
import { checkStore } from './check.ts';
import { StoreDirectory } from './store-directory.ts';
import { type StoreReport, type VerifyOptions, verifyStore as verifyFiles } from './verify/verify-store.ts';

/**
 * Checks a stopped store, and changes nothing. A file that can't be read is a fault. `verifyStore(directory)` reads the
 * real disk, and `verifyStore(disk, directory)` another one. Without `options`, it finds the store's settings as
 * `gantry store verify` does.
 * @throws GantryError IO if there is no store, CONFIG_VALUE for messageDelayLevel.
 */
export async function verifyStore(source: string | Disk, root?: string, options?: VerifyOptions): Promise<StoreReport> {
  if (typeof source === 'string') return verifyStore(nodeFileSystem, source);
  const fs = source as FileSystem;
  const directory = checkArgument('root', root!, is.text);
  if (options !== undefined) return verifyFiles(fs, directory, checkArgument('options', options, is.object));
  const store = new StoreDirectory(fs, directory);
  if (!store.looksLikeStore) throw new GantryError('IO', `${directory} holds no store`);
  return checkStore(store, {}).finally(() => store.savedQueues.close());
}

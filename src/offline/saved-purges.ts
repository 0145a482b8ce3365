// Reads what an operator has purged from a store's saved tables.

import { PURGES_FILE, SavedPurges } from '../store/tables/index.ts';
import { readConfigFile } from './config-files.ts';
import type { StoreDirectory } from './store-directory.ts';

export function savedPurges({ fs, root, tables }: StoreDirectory): SavedPurges {
  return new SavedPurges(readConfigFile(fs, `${root}/config/${PURGES_FILE}`).json, tables.entries('consumerOffsets'));
}

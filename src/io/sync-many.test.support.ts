// `FileSystem.syncMany` for any disk. Any event can come between two of its syncs.

import { attempt } from '../common/index.ts';
import type { Done, FileSystem } from './file-system.ts';

/** `goesOn` is asked before each path. */
export function simulatedSyncMany(fs: FileSystem, goesOn: () => boolean): NonNullable<FileSystem['syncMany']> {
  return (paths, onSynced, done) => {
    const syncFrom = (index: number): boolean => {
      const path = paths[index];
      if (path === undefined || !goesOn()) return false;
      const ended: Done = (error) => {
        if (error === undefined) onSynced(index + 1);
        if (error !== undefined || !syncFrom(index + 1)) done(error);
      };
      if (attempt(() => fs.stat(path))?.isDirectory) {
        fs.syncDirectoryLater(path, ended);
        return true;
      }
      const handle = attempt(() => fs.open(path, 'write'));
      handle?.sync((error) => {
        handle.close();
        ended(error);
      });
      return handle !== undefined;
    };
    return syncFrom(0);
  };
}

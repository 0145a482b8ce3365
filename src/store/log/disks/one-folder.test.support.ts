import { silentLogger, systemClock } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { LogFolders } from './log-folders.ts';

/** Returns the folders of a log that has only one. */
export function oneFolder(fs: FileSystem, folder: string): LogFolders {
  const list = { writable: [folder], readOnly: [], older: [] };
  const limits = () => ({ forced: 1, full: 1 });
  return new LogFolders({ fs, clock: systemClock, logger: silentLogger, root: '/', list, fileSize: 1, limits });
}

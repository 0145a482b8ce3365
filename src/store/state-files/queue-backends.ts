// Queues can be stored in files, in RocksDB, or in both of these backends. Files in `<root>/gantry` record which
// backends can be trusted. A store that never had RocksDB has no such files.

import type { Logger } from '../../common/index.ts';
import { type FileSystem, StateFile } from '../../io/index.ts';
import type { QueueBackend } from '../derived/consume-queue/index.ts';

/** A backend that is listed neither in `whole` nor in `filling` is outdated, and none of its units is trusted. */
export interface BackendState {
  /** These backends have all units, apart from the newest ones that a crash may have lost. */
  whole: QueueBackend[];
  /** The units of this backend are right, but some are still to be copied. */
  filling?: QueueBackend | undefined;
  /** These backends gave out offsets or served reads. */
  inUse: QueueBackend[];
  /** Light queues went to RocksDB only. */
  filesLackLight: boolean;
}

function stateFile(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, `${root}/gantry/queue-sides.json`, 'never');
}

/** Returns undefined if the file is missing or corrupt. The note is meaningless if a Java broker has run since. */
export function readBackendState(fs: FileSystem, root: string, logger?: Logger): BackendState | undefined {
  const parse = (text: string): BackendState => {
    const state = JSON.parse(text) as BackendState;
    if (!Array.isArray(state.whole) || !Array.isArray(state.inUse)) throw new Error('it lists no backends');
    return state;
  };
  return stateFile(fs, root).load(parse, (problem) => logger?.warn(`${problem}, and is ignored`));
}

export function saveBackendState(fs: FileSystem, root: string, state: BackendState): void {
  stateFile(fs, root).save(JSON.stringify(state));
}

/** While this file exists, a start builds the database of the queues again. It holds the reason. */
export function damageNote(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, `${root}/gantry/queue-database-damaged`, 'never');
}

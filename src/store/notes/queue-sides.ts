// Queues can be stored in files, in RocksDB, or on both of these sides. Notes in `<root>/gantry` record which sides can
// be trusted. A store that never had RocksDB has no such notes.

import type { Logger } from '../../common/index.ts';
import { type FileSystem, StateFile } from '../../io/index.ts';
import type { QueueSide } from '../consume-queue/index.ts';

/** A side that is listed neither in `whole` nor in `filling` is outdated, and none of its units is trusted. */
export interface QueueSides {
  /** These sides have all units, apart from the newest ones that a crash may have lost. */
  whole: QueueSide[];
  /** The units of this side are right, but some are still to be copied. */
  filling?: QueueSide | undefined;
  /** These sides gave out offsets or served reads. */
  inUse: QueueSide[];
  /** Light queues went to RocksDB only. */
  filesLackLight: boolean;
}

function sidesFile(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, `${root}/gantry/queue-sides.json`, 'never');
}

/** Returns undefined if the file is missing or corrupt. The note is meaningless if a Java broker has run since. */
export function readQueueSides(fs: FileSystem, root: string, logger?: Logger): QueueSides | undefined {
  const parse = (text: string): QueueSides => {
    const sides = JSON.parse(text) as QueueSides;
    if (!Array.isArray(sides.whole) || !Array.isArray(sides.inUse)) throw new Error('it lists no sides');
    return sides;
  };
  return sidesFile(fs, root).load(parse, (problem) => logger?.warn(`${problem}, and is ignored`));
}

export function saveQueueSides(fs: FileSystem, root: string, sides: QueueSides): void {
  sidesFile(fs, root).save(JSON.stringify(sides));
}

/** While this file exists, a start builds the database of the queues again. It holds the reason. */
export function damageNote(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, `${root}/gantry/queue-database-damaged`, 'never');
}

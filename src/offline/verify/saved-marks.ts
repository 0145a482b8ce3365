// Reads what a store's small files say about its progress: checkpoints, the synced position, and deleted topics.

import { silentLogger, systemClock } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  DeletedTopics,
  DurableMark,
  loadQueueBounds,
  type QueueBounds,
  StoreCheckpoint,
  TimerCheckpoint,
} from '../../store/index.ts';

export interface SavedMarks {
  /** False while a broker runs, and after a crash. */
  readonly isClean: boolean;
  readonly checkpoint: StoreCheckpoint;
  /** How far the log is synced, or undefined if a Java broker wrote last. */
  readonly flushed: number | undefined;
  /** The log is known to have reached at least this offset. */
  readonly knownEnd: number;
  readonly deleted: DeletedTopics;
  readonly timer: TimerCheckpoint;
}

/** Returns the bounds of the queues, as Gantry has saved them. */
export function readBounds(fs: FileSystem, root: string, marks: SavedMarks): QueueBounds {
  return loadQueueBounds({ fs, root, ...marks, isOurs: false, logger: silentLogger });
}

export function readMarks(fs: FileSystem, root: string): SavedMarks {
  const checkpoint = StoreCheckpoint.load(fs, `${root}/checkpoint`);
  const { found } = DurableMark.load(fs, systemClock, root, checkpoint.isAbsent ? undefined : checkpoint.values);
  const timer = new TimerCheckpoint(fs, root);
  timer.load();
  return {
    isClean: fs.stat(`${root}/abort`) === undefined,
    checkpoint,
    flushed: found?.flushed,
    knownEnd: Math.max(found?.flushed ?? 0, checkpoint.logicsPhysicalOffset),
    deleted: DeletedTopics.load(fs, root, silentLogger),
    timer,
  };
}

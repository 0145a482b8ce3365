// Syncs thousands of files in a thread of its own. In libuv's pool, each sync needs a turn of the event loop before the
// next can begin, so a busy broker would take minutes.

import { systemClock } from '../common/index.ts';
import type { Done } from './file-system.ts';
import { ioError, type SystemFailure } from './io-error.ts';
import { startLaneThread } from './lane-thread.ts';

export interface SyncProgress {
  /** This many paths are durable, from the first on. */
  readonly count: number;
  /** Why the sync of the next one has failed. */
  readonly failure?: SystemFailure & { readonly message: string };
}

/** For fewer paths, the start of a thread costs more than it saves. */
const MIN_PATHS = 512;
/** The sync of a whole file system shows no progress. For this long it counts as slow, and not as stalled. */
const MAX_SILENT_SECONDS = 60;
/** The paths are passed as bytes, which lie outside the thread's small heap. */
const SEPARATOR = '\0';

/** `FileSystem.syncMany` describes this. */
export function syncMany(paths: readonly string[], onSynced: (count: number) => void, done: Done): boolean {
  if (process.platform !== 'linux' || paths.length < MIN_PATHS) return false;
  const script = new URL('./sync-many-worker.js', import.meta.url);
  let last: SyncProgress = { count: 0 };
  let seconds = 0;
  const beat = systemClock.every(1000, () => {
    if (last.count === 0 && ++seconds <= MAX_SILENT_SECONDS) onSynced(0);
  });
  try {
    startLaneThread<SyncProgress>(script, 'sync of queues', Buffer.from(paths.join(SEPARATOR) + SEPARATOR), {
      onMessage(progress) {
        last = progress;
        onSynced(progress.count);
      },
      onExit() {
        beat.cancel();
        done(last.failure && ioError(Object.assign(new Error(), last.failure), 'sync', paths[last.count]!));
      },
    }).ref();
    return true;
  } catch {
    beat.cancel();
    return false;
  }
}

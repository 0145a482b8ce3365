// This is the thread of sync-many.ts. It ends at the first path that it can't open or sync.

import { closeSync, fsyncSync, openSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import { attempt, bufferOf, loadKoffi } from '../common/index.ts';
import type { SyncProgress } from './sync-many.ts';

/** The write-back of this many files begins before the first sync, so that they share one commit of the journal. */
const BATCH_FILES = 64;
const SYNC_FILE_RANGE_WRITE = 2;

const syncFileRange = attempt(() => {
  const prototype = 'int sync_file_range(int fd, int64_t offset, int64_t length, unsigned int flags)';
  return loadKoffi().load(null).func(prototype) as (...values: number[]) => number;
});
const paths = bufferOf(workerData as Uint8Array);
const tell = (progress: SyncProgress): void => parentPort!.postMessage(progress);

for (let at = 0, count = 0; at < paths.length; ) {
  const batch: number[] = [];
  try {
    while (at < paths.length && batch.length < BATCH_FILES) {
      const end = paths.indexOf(0, at);
      batch.push(openSync(paths.subarray(at, end), 'r'));
      syncFileRange?.(batch.at(-1)!, 0, 0, SYNC_FILE_RANGE_WRITE);
      at = end + 1;
    }
    for (const fd of batch) {
      fsyncSync(fd);
      count++;
    }
    tell({ count });
  } catch (error) {
    const { code, message, syscall } = error as NodeJS.ErrnoException;
    if (syscall === 'fsync') tell({ count, failure: { code, message } });
    break;
  } finally {
    for (const fd of batch) closeSync(fd);
  }
}

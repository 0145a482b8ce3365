// This is the thread of sync-many.ts. It ends at the first path that it can't open or sync.
//
// Each fsync makes the device flush its cache, which is slow beside a busy log. So the whole file system is synced
// once, where that is reliable, and each path is then only asked for an error of its write-back.

import { closeSync, fstatSync, fsyncSync, openSync, statfsSync } from 'node:fs';
import { release } from 'node:os';
import { parentPort, workerData } from 'node:worker_threads';
import { attempt, bufferOf, loadKoffi } from '../common/index.ts';
import { lacksFolderSync } from './sync-descriptor.ts';
import type { SyncProgress } from './sync-many.ts';

/** The write-back of this many files begins before the first sync, so that they share one commit of the journal. */
const BATCH_FILES = 64;
/** These are flags of sync_file_range. */
const WRITE = 2;
const WRITE_AND_WAIT = 7;
/** These are ext4 and XFS. On others, such as FUSE, syncfs may not reach the disk. */
const SYNCFS_TYPES = [0xef53, 0x5846_5342];
/** Earlier kernels drop some errors of syncfs. */
const MIN_SYNCFS_KERNEL = { major: 5, minor: 17 };

const system = attempt(() => {
  const call = (prototype: string) => loadKoffi().load(null).func(prototype) as (...values: number[]) => number;
  return {
    syncRange: call('int sync_file_range(int fd, int64_t offset, int64_t length, unsigned int flags)'),
    syncfs: call('int syncfs(int fd)'),
  };
});
const paths = bufferOf(workerData as Uint8Array);
const tell = (progress: SyncProgress): void => parentPort!.postMessage(progress);
const syncedDevice = attempt(() => syncFileSystem(paths.subarray(0, paths.indexOf(0))));

for (let at = 0, count = 0; at < paths.length;) {
  const batch: number[] = [];
  try {
    while (at < paths.length && batch.length < BATCH_FILES) {
      const end = paths.indexOf(0, at);
      batch.push(openSync(paths.subarray(at, end), 'r'));
      system?.syncRange(batch.at(-1)!, 0, 0, WRITE);
      at = end + 1;
    }
    for (const fd of batch) {
      // Without a journal, syncfs may write metadata after its flush of the device. The first fsync covers that.
      if (count === 0 || fstatSync(fd).dev !== syncedDevice) syncOne(fd);
      else if (system!.syncRange(fd, 0, 0, WRITE_AND_WAIT) !== 0) {
        throw Object.assign(new Error('its write-back has failed'), { code: 'EIO', syscall: 'fsync' });
      }
      count++;
    }
    tell({ count });
  } catch (error) {
    const { code, errno, message, syscall } = error as NodeJS.ErrnoException;
    if (syscall === 'fsync') tell({ count, failure: { code, errno, message } });
    break;
  } finally {
    for (const fd of batch) closeSync(fd);
  }
}

function syncOne(fd: number): void {
  try {
    fsyncSync(fd);
  } catch (error) {
    if (!lacksFolderSync(error) || !fstatSync(fd).isDirectory()) throw error;
  }
}

/** Returns the device of `path` if all that was written to it is durable now. */
function syncFileSystem(path: Buffer): number | undefined {
  const [major = 0, minor = 0] = release().split(/\D/, 2).map(Number);
  const isOld = (major - MIN_SYNCFS_KERNEL.major || minor - MIN_SYNCFS_KERNEL.minor) < 0;
  if (isOld || !SYNCFS_TYPES.includes(statfsSync(path).type)) return undefined;
  const fd = openSync(path, 'r');
  try {
    return system?.syncfs(fd) === 0 ? fstatSync(fd).dev : undefined;
  } finally {
    closeSync(fd);
  }
}

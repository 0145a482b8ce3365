// Opens a CommitLog by itself, on the in-memory disk.

import { setImmediate as turn } from 'node:timers/promises';
import { FakeClock, NO_FAIL_STOP, silentLogger } from '../../../common/index.ts';
import { MemoryFileSystem, type SyncLane } from '../../../io/index.ts';
import { oneFolder } from '../disks/one-folder.test.support.ts';
import { ReadScheduler } from '../segment/index.ts';
import { CommitLog } from './commit-log.ts';
import type { CommitLogDependencies } from './dependencies.ts';
import { StoreStatus } from './store-status.ts';

export const MIB: number = 1024 * 1024;

export async function openLog(
  fs: MemoryFileSystem = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] }),
  lane?: SyncLane,
  clock: FakeClock = new FakeClock(),
  more: Partial<CommitLogDependencies> = {},
): Promise<CommitLog> {
  const reads = new ReadScheduler({ clock: new FakeClock(), maxBytes: MIB, bytesPerSecond: 0 });
  const log = new CommitLog({
    usesTemporaryName: false,
    hasPool: false,
    fs,
    clock,
    logger: silentLogger,
    failStop: NO_FAIL_STOP,
    folders: oneFolder(fs, '/store/commitlog'),
    fileSize: 512 * MIB,
    files: [],
    end: 0,
    reads,
    lane,
    mayCommitInto: () => true,
    onCommitted: () => {},
    onFlushed: () => {},
    onWriteFailed: () => {},
    status: new StoreStatus(() => {}),
    ...more,
  });
  // Now its first file exists.
  await turn();
  return log;
}

/** Appends and writes `size` bytes, and frees what the tail does not need. Returns the memory that held them. */
export function append(log: CommitLog, size: number): ArrayBufferLike {
  const chunk = log.reserve(size);
  chunk.bytes[chunk.used] = 1;
  log.appended(chunk, size);
  log.commit();
  log.trim(log.committed);
  return chunk.bytes.buffer;
}

// Syncs an open file by its descriptor, in libuv's pool. Yarn's Plug'n'Play replaces the handles of node:fs/promises by
// its own, whose `sync` and `datasync` only throw.
//
// After a burst, every sync on a slow disk waits for seconds behind the write-back of the log. If syncs held all threads
// of the pool, then reads, saves and the look-ups of host names would wait as long. So they leave one thread free.

import { fdatasync, fsync } from 'node:fs';
import { Fifo, promised } from '../common/index.ts';

const DEFAULT_POOL_THREADS = 4;

/** With `data`, metadata that a read doesn't need may stay unsynced. */
type Extent = 'data' | 'all';
type Synced = (error: Error | null) => void;

const waiting = new Fifo<() => void>();
let running = 0;

export function syncInPool(fd: number, what: Extent, done: Synced): void {
  const start = (): void => {
    (what === 'data' ? fdatasync : fsync)(fd, (error) => {
      running--;
      waiting.shift()?.();
      done(error);
    });
    running++;
  };
  if (running === 0 || running < poolThreads() - 1) start();
  else waiting.push(start);
}

export function syncDescriptor(fd: number, what: Extent): Promise<void> {
  return promised((done) => syncInPool(fd, what, (error) => done(error ?? undefined)));
}

/**
 * Tells whether the sync of a folder has failed only because its file system has no such operation, as with a shared
 * folder of VirtualBox. Names are then as durable as that file system makes them. RocketMQ never syncs a folder.
 */
export function lacksFolderSync(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | null)?.code === 'EINVAL';
}

function poolThreads(): number {
  return Number(process.env['UV_THREADPOOL_SIZE']) || DEFAULT_POOL_THREADS;
}

// Implements FileSystem on the real disk, with node:fs. Synchronous calls are for small work on warm pages and for the
// start; everything that can wait for a disk has a callback form that runs in libuv's pool.

import * as fs from 'node:fs';
import { availableParallelism } from 'node:os';
import { attempt, openFileLimit } from '../common/index.ts';
import { readCached, refusesCachedReads } from './cached-read.ts';
import { writeInPlace } from './copy-on-write.ts';
import type { FileMapper } from './file-mapper.ts';
import type { Done, DoneBytes, FileHandle, FileStat, FileSystem, OpenMode } from './file-system.ts';
import { ioError } from './io-error.ts';
import { lockStore } from './lock/store-lock.ts';
import { loadFileMapper } from './mmap.ts';
import { NodeCopyLane } from './node-copy-lane.ts';
import { makeDirectorySync } from './node-directory.ts';
import { probeNameRules } from './node-name-rules.ts';
import { openOrCreate, permissionsOf, setPermissions } from './node-permissions.ts';
import { NodeReadThread } from './node-read-thread.ts';
import { renameFileSync } from './node-rename.ts';
import { NodeSyncLane } from './node-sync-lane.ts';
import { cachedPages } from './page-cache.ts';
import { Advice, advise } from './read-advice.ts';
import { lacksFolderSync, syncDescriptor, syncInPool } from './sync-descriptor.ts';
import { syncMany } from './sync-many.ts';

class NodeFileHandle implements FileHandle {
  readonly path: string;
  readonly fd: number;
  #readsNoMore = false;
  #refusesCachedReads: boolean | undefined;

  constructor(path: string, fd: number) {
    this.path = path;
    this.fd = fd;
  }

  readSync(target: Uint8Array, targetStart: number, length: number, position: number): number {
    try {
      let total = 0;
      while (total < length) {
        const n = fs.readSync(this.fd, target, targetStart + total, length - total, position + total);
        if (n === 0) break;
        total += n;
      }
      return total;
    } catch (error) {
      throw ioError(error, 'read', this.path);
    }
  }

  read(target: Uint8Array, targetStart: number, length: number, position: number, done: DoneBytes): void {
    let total = 0;
    const step = (error: NodeJS.ErrnoException | null, n: number): void => {
      if (error) return done(ioError(error, 'read', this.path), total);
      total += n;
      if (n === 0 || total === length) return done(undefined, total);
      fs.read(this.fd, target, targetStart + total, length - total, position + total, step);
    };
    fs.read(this.fd, target, targetStart, length, position, step);
  }

  refusesCachedReads(): boolean {
    this.#refusesCachedReads ??= refusesCachedReads(this.fd);
    return this.#refusesCachedReads;
  }

  readCached(target: Uint8Array, targetStart: number, length: number, position: number): number {
    // A miss makes the system fetch the bytes in the background, so read-ahead is turned off to keep it from fetching
    // more.
    this.readNoMore();
    return readCached(this.fd, target, targetStart, length, position);
  }

  cachedPages(position: number, length: number): Uint8Array | undefined {
    return cachedPages(this.fd, position, length);
  }

  dropCached(position: number, length: number): boolean {
    return advise(this.fd, Advice.DONTNEED, position, length);
  }

  writeSync(source: Uint8Array, sourceStart: number, length: number, position: number): void {
    try {
      let total = 0;
      while (total < length) {
        total += fs.writeSync(this.fd, source, sourceStart + total, length - total, position + total);
      }
    } catch (error) {
      throw ioError(error, 'write', this.path);
    }
  }

  write(source: Uint8Array, sourceStart: number, length: number, position: number, done: Done): void {
    let total = 0;
    const step = (error: NodeJS.ErrnoException | null, n: number): void => {
      if (error) return done(ioError(error, 'write', this.path));
      total += n;
      if (total === length) return done(undefined);
      fs.write(this.fd, source, sourceStart + total, length - total, position + total, step);
    };
    fs.write(this.fd, source, sourceStart, length, position, step);
  }

  sync(done: Done): void {
    syncInPool(this.fd, 'data', (error) => done(error ? ioError(error, 'sync', this.path) : undefined));
  }

  syncSync(): void {
    withIoError('sync', this.path, () => fs.fdatasyncSync(this.fd));
  }

  truncateSync(length: number): void {
    withIoError('change the length of', this.path, () => fs.ftruncateSync(this.fd, length));
  }

  readNoMore(): void {
    if (this.#readsNoMore) return;
    this.#readsNoMore = true;
    advise(this.fd, Advice.RANDOM, 0, 0);
  }

  size(): number {
    return withIoError('look at', this.path, () => fs.fstatSync(this.fd).size);
  }

  isReplaced(): boolean {
    return withIoError('look at', this.path, () => {
      if (isAtPath(this.fd, this.path)) return false;
      // Some file systems invent their inode numbers. There, even a file that has just been opened differs from its path.
      const fresh = fs.openSync(this.path, FLAGS.read);
      try {
        return isAtPath(fresh, this.path) && !isAtPath(this.fd, this.path);
      } finally {
        fs.closeSync(fresh);
      }
    });
  }

  close(): void {
    fs.closeSync(this.fd);
  }
}

function isAtPath(fd: number, path: string): boolean {
  // The ids of Windows may be too large for a number.
  const [open, named] = [fs.fstatSync(fd, { bigint: true }), fs.statSync(path, { bigint: true })];
  return open.ino === named.ino && open.dev === named.dev;
}

const FLAGS: Record<OpenMode, number> = {
  read: fs.constants.O_RDONLY,
  write: fs.constants.O_RDWR,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT,
};

function withIoError<T>(action: string, path: string, fn: () => T): T {
  try {
    return fn();
  } catch (error) {
    throw ioError(error, action, path);
  }
}

async function syncFolderOf(path: string): Promise<void> {
  if (process.platform === 'win32') return;
  const folder = await fs.promises.open(path.slice(0, path.lastIndexOf('/')), fs.constants.O_RDONLY);
  try {
    await syncDescriptor(folder.fd, 'all');
  } catch (error) {
    if (!lacksFolderSync(error)) throw error;
  } finally {
    await folder.close();
  }
}

export const nodeFileSystem: FileSystem = {
  open(path, mode) {
    const open = mode === 'create' ? openOrCreate : fs.openSync;
    return withIoError('open', path, () => new NodeFileHandle(path, open(path, FLAGS[mode])));
  },

  stat(path): FileStat | undefined {
    const stat = withIoError('look at', path, () => fs.statSync(path, { throwIfNoEntry: false }));
    if (stat === undefined) return undefined;
    const { size, mtimeMs: modifiedMs, ino: id, birthtimeMs: bornMs, dev: device } = stat;
    return { size, isDirectory: stat.isDirectory(), modifiedMs, id, bornMs, device, permissions: permissionsOf(stat) };
  },

  list(path) {
    try {
      return fs.readdirSync(path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw ioError(error, 'list', path);
    }
  },

  makeDirectory(path) {
    withIoError('create the directory', path, () => makeDirectorySync(path));
  },

  remove(path) {
    withIoError('remove', path, () => fs.rmSync(path, { force: true }));
  },

  removeLater(path, done) {
    const remove = async (): Promise<void> => {
      await fs.promises.rm(path, { force: true });
      await syncFolderOf(path);
    };
    remove().then(
      () => done(undefined),
      (error) => done(ioError(error, 'remove', path)),
    );
  },

  removeTree(path) {
    withIoError('remove', path, () => fs.rmSync(path, { recursive: true, force: true }));
  },

  rename(from, to) {
    withIoError('rename', from, () => renameFileSync(from, to));
  },

  setPermissions(path, permissions) {
    withIoError('set the permissions of', path, () => setPermissions(path, permissions));
  },

  syncDirectory(path) {
    // Windows cannot open a directory; there a rename is durable with the file's own metadata.
    if (process.platform === 'win32') return;
    withIoError('sync the directory', path, () => {
      const fd = fs.openSync(path, fs.constants.O_RDONLY);
      try {
        fs.fsyncSync(fd);
      } catch (error) {
        if (!lacksFolderSync(error)) throw error;
      } finally {
        fs.closeSync(fd);
      }
    });
  },

  syncDirectoryLater(path, done) {
    if (process.platform === 'win32') return fs.access(path, () => done(undefined));
    const end = (error: NodeJS.ErrnoException | null): void =>
      done(error !== null && error.code !== 'ENOENT' ? ioError(error, 'sync the directory', path) : undefined);
    fs.open(path, fs.constants.O_RDONLY, (openError, fd) => {
      if (openError !== null) return end(openError);
      syncInPool(fd, 'all', (error) => fs.close(fd, () => end(lacksFolderSync(error) ? null : error)));
    });
  },

  createSized(path, length, done) {
    const create = async (): Promise<void> => {
      const file = await fs.promises.open(path, FLAGS.create, 0o644);
      try {
        await file.truncate(length);
        await syncDescriptor(file.fd, 'data');
      } finally {
        await file.close();
      }
      await syncFolderOf(path);
    };
    create().then(
      () => done(undefined),
      (error) => done(ioError(error, 'create', path)),
    );
  },

  bootId() {
    return attempt(() => fs.readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim());
  },

  openLimit() {
    return openFileLimit() ?? Number.POSITIVE_INFINITY;
  },

  openSyncLane(logger) {
    return new NodeSyncLane(logger);
  },

  syncMany,
  writeInPlace,

  openCopyLane(logger) {
    return process.platform === 'linux' && availableParallelism() >= 2 ? new NodeCopyLane(logger) : undefined;
  },

  refusesCachedReads(path) {
    const fd = attempt(() => fs.openSync(path, FLAGS.read));
    if (fd === undefined) return false;
    const refuses = refusesCachedReads(fd);
    fs.closeSync(fd);
    return refuses;
  },

  openReadThread(logger) {
    return new NodeReadThread(logger);
  },

  usedFraction(path) {
    const s = attempt(() => fs.statfsSync(path));
    if (s === undefined) return -1;
    const usable = s.blocks - s.bfree + s.bavail;
    return usable === 0 ? -1 : (s.blocks - s.bfree) / usable;
  },

  partitionBytes(path) {
    const s = attempt(() => fs.statfsSync(path));
    // Blocks count in frsize. bsize is usually the same, but 1 MiB on a folder that Docker Desktop shares.
    return s === undefined ? -1 : (s.blocks - s.bfree + s.bavail) * s.frsize;
  },

  nameRules: probeNameRules,

  lock: lockStore,

  get mapper(): FileMapper | undefined {
    return loadFileMapper();
  },
};

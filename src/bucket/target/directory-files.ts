// The file operations of a bucket in a directory. On the machine's disk each of them runs off the event loop, because
// on NFS even a `stat` waits for as long as the server is away. FileSystem offers most of these operations only as
// blocking calls.

import { link, open, readdir, rm, stat } from 'node:fs/promises';
import {
  type FileSystem,
  makeDirectory,
  nodeFileSystem,
  renameFile,
  syncDescriptor,
  syncFile,
  syncFolder,
  withFile,
  withFileAsync,
  writeAt,
} from '../../io/index.ts';
import type { ByteRange, ScanOptions, TakeBytes } from './bucket.ts';
import { alignedBytes, scanDirectly, writeDirectly } from './direct-io.ts';

export interface DirectoryFiles {
  /** Returns undefined if there is nothing at that path. */
  stat(path: string): Promise<{ size: number; isDirectory: boolean; modifiedMs: number } | undefined>;
  /** Returns an empty list if the folder does not exist. */
  list(folder: string): Promise<string[]>;
  /** Returns undefined if there is no such file, and fewer bytes than requested at the end of the file. */
  read(path: string, start: number, length: number): Promise<Uint8Array | undefined>;
  /** Works like `Bucket.scan`. Returns false if there is no such file. */
  scan(path: string, range: ByteRange, take: TakeBytes, options: ScanOptions): Promise<boolean>;
  /** Makes a new file whose content is durable. */
  write(path: string, parts: readonly Uint8Array[]): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  /** Gives a file the name `to` unless that is taken, and returns whether it did. The old name may stay. */
  nameIfAbsent(from: string, to: string): Promise<boolean>;
  /** Nothing happens if the file is not there. */
  remove(path: string): Promise<void>;
  makeDirectory(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
}

/**
 * A read or write through the page cache holds a thread, and with it a core, until the system has copied its bytes. So
 * a log object is moved in parts of this size.
 */
const PART_BYTES = 1024 * 1024;
/** The buffers of scans that have ended. The references are weak, so that an idle broker gives the memory back. */
const spareBuffers: Array<WeakRef<Uint8Array>> = [];

export function directoryFilesOf(fs: FileSystem): DirectoryFiles {
  return fs === nodeFileSystem ? MACHINE_FILES : filesOn(fs);
}

/** Turns a "file not found" error into undefined. */
function unlessMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
  return undefined;
}

const MACHINE_FILES: DirectoryFiles = {
  async stat(path) {
    const found = await stat(path).catch(unlessMissing);
    return found && { size: found.size, isDirectory: found.isDirectory(), modifiedMs: found.mtimeMs };
  },
  list: async (folder) => (await readdir(folder).catch(unlessMissing)) ?? [],
  async read(path, start, length) {
    const file = await open(path, 'r').catch(unlessMissing);
    if (file === undefined) return undefined;
    try {
      const bytes = Buffer.allocUnsafeSlow(Math.max(0, Math.min((await file.stat()).size - start, length)));
      let filled = 0;
      for (let got = -1; got !== 0 && filled < bytes.length; filled += got) {
        got = (await file.read(bytes, filled, bytes.length - filled, start + filled)).bytesRead;
      }
      return bytes.subarray(0, filled);
    } finally {
      await file.close();
    }
  },
  async scan(path, { start, length }, take, { isUncached }) {
    const file = await open(path, 'r').catch(unlessMissing);
    if (file === undefined) return false;
    const buffer = spareBuffers.pop()?.deref() ?? alignedBytes(PART_BYTES);
    try {
      const end = start + length;
      let at = isUncached ? await scanDirectly(path, start, end, buffer, take) : start;
      for (let got = -1; got !== 0 && at < end; at += got) {
        got = (await file.read(buffer, 0, Math.min(buffer.length, end - at), at)).bytesRead;
        take(buffer.subarray(0, got), at);
      }
      return true;
    } finally {
      spareBuffers.push(new WeakRef(buffer));
      await file.close();
    }
  },
  async write(path, parts) {
    // A backup holds the users' passwords, so only its owner and group may read it.
    const file = await open(path, 'wx', 0o660);
    try {
      let position = 0;
      for (const part of parts) {
        // What can't be written directly goes through the page cache. That includes all parts after the first.
        for (let at = position === 0 ? await writeDirectly(path, part) : 0; at < part.length;) {
          at += (await file.write(part, at, Math.min(part.length - at, PART_BYTES), position + at)).bytesWritten;
        }
        position += part.length;
      }
      await syncDescriptor(file.fd, 'data');
    } finally {
      await file.close();
    }
  },
  rename: renameFile,
  async nameIfAbsent(from, to) {
    try {
      // Making a hard link fails if the name is taken, and is one atomic step, even on NFS.
      await link(from, to);
      return true;
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (code === 'EEXIST') return false;
      if (!['EPERM', 'ENOTSUP', 'ENOSYS', 'EISDIR'].includes(code)) throw error;
    }
    // This disk has no hard links, so another writer could come between the two steps.
    if ((await this.stat(to)) !== undefined) return false;
    await renameFile(from, to);
    return true;
  },
  remove: (path) => rm(path, { force: true }),
  makeDirectory,
  syncDirectory: (path) => syncFolder(nodeFileSystem, path),
};

/** Implements the operations for an in-memory or wrapped FileSystem. */
function filesOn(fs: FileSystem): DirectoryFiles {
  return {
    stat: async (path) => fs.stat(path),
    list: async (folder) => fs.list(folder),
    async read(path, start, length) {
      if (fs.stat(path) === undefined) return undefined;
      return withFile(fs, path, 'read', (file) => {
        const bytes = Buffer.alloc(Math.max(0, Math.min(file.size() - start, length)));
        return bytes.subarray(0, bytes.length === 0 ? 0 : file.readSync(bytes, 0, bytes.length, start));
      });
    },
    async scan(path, { start, length }, take) {
      const bytes = await this.read(path, start, length);
      if (bytes !== undefined) take(bytes, start);
      return bytes !== undefined;
    },
    async write(path, parts) {
      await withFileAsync(fs, path, 'create', async (file) => {
        for (const part of parts) await writeAt(file, part, file.size());
        await syncFile(file);
      });
    },
    rename: async (from, to) => fs.rename(from, to),
    async nameIfAbsent(from, to) {
      const isAbsent = fs.stat(to) === undefined;
      if (isAbsent) fs.rename(from, to);
      return isAbsent;
    },
    remove: async (path) => fs.remove(path),
    makeDirectory: async (path) => fs.makeDirectory(path),
    syncDirectory: (path) => syncFolder(fs, path),
  };
}

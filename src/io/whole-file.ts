// Reads and writes small files whole. Primary data (topics, groups, consumer offsets) uses `saveDurably`, which
// replaces a file atomically and keeps the last good version as a backup.
//
// A file that Gantry rewrites, such as `broker.conf`, keeps its mode and owner, and so does its `.bak`. If the file
// belongs to another user, only root can preserve that owner. A broker that cannot preserve the owner logs that. If it
// cannot preserve the file's group either, the file's new group gets no access. POSIX ACLs are not copied.

import { GantryError } from '../common/index.ts';
import type { FileHandle, FileSystem, OpenMode } from './file-system.ts';

/** Opens a file, and closes it when `use` has returned or thrown. */
export function withFile<T>(fs: FileSystem, path: string, mode: OpenMode, use: (file: FileHandle) => T): T {
  const file = fs.open(path, mode);
  try {
    return use(file);
  } finally {
    file.close();
  }
}

/** Opens a file, and closes it when the promise of `use` has settled. */
export async function withFileAsync<T>(
  fs: FileSystem,
  path: string,
  mode: OpenMode,
  use: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = fs.open(path, mode);
  try {
    return await use(file);
  } finally {
    file.close();
  }
}

/** Returns the whole content, or undefined if there is no such file. */
export function readWhole(fs: FileSystem, path: string): Uint8Array | undefined {
  const stat = fs.stat(path);
  if (stat === undefined) return undefined;
  if (stat.isDirectory) throw new GantryError('IO', `${path} is a directory, a file is expected`);
  return withFile(fs, path, 'read', (file) => {
    const bytes = new Uint8Array(file.size());
    const got = bytes.length === 0 ? 0 : file.readSync(bytes, 0, bytes.length, 0);
    return got === bytes.length ? bytes : bytes.subarray(0, got);
  });
}

/** Writes a file in place, without any promise about a power failure. */
export function writeWhole(fs: FileSystem, path: string, content: Uint8Array | string, sync = false): void {
  const bytes = typeof content === 'string' ? Buffer.from(content, 'utf8') : content;
  withFile(fs, path, 'create', (file) => {
    file.truncateSync(0);
    if (bytes.length > 0) file.writeSync(bytes, 0, bytes.length, 0);
    if (sync) file.syncSync();
  });
}

/** Durably creates a folder and its parents. On failure, the new ones are removed. */
export function makeDirectoryDurably(fs: FileSystem, path: string): void {
  const fresh: string[] = [];
  for (let folder = path; folder !== '' && folder !== '.' && fs.stat(folder) === undefined; folder = parentOf(folder)) {
    fresh.push(folder);
  }
  if (fresh.length === 0) return;
  fs.makeDirectory(path);
  fresh.reverse();
  try {
    for (const folder of fresh) fs.syncDirectory(parentOf(folder));
  } catch (error) {
    // Otherwise a retry would find the folders and assume that their names are durable.
    fs.removeTree(fresh[0]!);
    throw error;
  }
}

function parentOf(path: string): string {
  const at = path.lastIndexOf('/');
  if (at < 0) return '.';
  return at === 0 ? '/' : path.slice(0, at);
}

/**
 * Saves `content` so that `loadSaved` finds either the old or the new content after a power failure at any point. It
 * writes and syncs a new file, renames the old one to `.bak`, renames the new one into place, and syncs the folder.
 * RocketMQ instead renames the old file first and then writes in place, so that for a while only `.bak` exists.
 */
export function saveDurably(fs: FileSystem, path: string, content: Uint8Array | string): void {
  const folder = parentOf(path);
  const fresh = `${path}.tmp`;
  writeWhole(fs, fresh, content, true);
  if (fs.stat(path) !== undefined) fs.rename(path, `${path}.bak`);
  fs.rename(fresh, path);
  fs.syncDirectory(folder);
}

/** Replaces a file atomically and durably. Unlike `saveDurably`, it keeps no backup. */
export function replaceWhole(fs: FileSystem, path: string, content: Uint8Array | string): void {
  writeWhole(fs, `${path}.tmp`, content, true);
  fs.rename(`${path}.tmp`, path);
  fs.syncDirectory(parentOf(path));
}

/**
 * Writes and syncs an existing file in place, where it can't be replaced. This is not atomic. But the file grows before
 * any old byte changes, so a full disk leaves the old content.
 */
export function overwriteDurably(fs: FileSystem, path: string, bytes: Uint8Array): void {
  withFile(fs, path, 'create', (file) => {
    const oldSize = file.size();
    try {
      if (bytes.length > oldSize) file.writeSync(bytes, oldSize, bytes.length - oldSize, oldSize);
    } catch (error) {
      file.truncateSync(oldSize);
      throw error;
    }
    file.writeSync(bytes, 0, Math.min(oldSize, bytes.length), 0);
    file.truncateSync(bytes.length);
    file.syncSync();
  });
}

/** Removes the file for good, if it exists. */
export function removeDurably(fs: FileSystem, path: string): void {
  if (fs.stat(path) === undefined) return;
  fs.remove(path);
  fs.syncDirectory(parentOf(path));
}

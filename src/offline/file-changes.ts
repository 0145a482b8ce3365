// Changes, copies and moves files. Each change is durable when its function returns.

import { dirname } from 'node:path';
import { GantryError } from '../common/index.ts';
import { copyPermissions, type FileHandle, type FileSystem, makeDirectoryDurably, withFile } from '../io/index.ts';
import { readAt } from './verify/index.ts';

const BLOCK_BYTES = 1024 * 1024;

interface Place {
  readonly path: string;
  readonly byte: number;
}

/** The file is created if it is missing. */
export function changeFile(fs: FileSystem, path: string, change: (file: FileHandle) => void): void {
  const isNew = fs.stat(path) === undefined;
  withFile(fs, path, 'create', (file) => {
    change(file);
    file.syncSync();
  });
  if (isNew) fs.syncDirectory(dirname(path));
}

/**
 * Without `from` it writes zeros. Blocks that already have the right content are not written, so sparse files stay
 * sparse.
 */
export function copyRange(fs: FileSystem, from: Place | undefined, to: Place, length: number): void {
  changeFile(fs, to.path, (file) => {
    if (file.size() < to.byte + length) file.truncateSync(to.byte + length);
    for (let done = 0; done < length; done += BLOCK_BYTES) {
      const block = Buffer.alloc(Math.min(BLOCK_BYTES, length - done));
      if (from !== undefined) readAt(fs, from.path, from.byte + done, block);
      if (!block.equals(readAt(fs, to.path, to.byte + done, Buffer.alloc(block.length)))) {
        file.writeSync(block, 0, block.length, to.byte + done);
      }
    }
  });
}

/** Moves a file or folder, even between two disks. `to` appears only when it is complete. */
export function moveDurably(fs: FileSystem, from: string, to: string): void {
  makeDirectoryDurably(fs, dirname(to));
  try {
    fs.rename(from, to);
  } catch (error) {
    const isOtherDisk =
      error instanceof GantryError && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'EXDEV';
    const stat = fs.stat(from);
    if (!isOtherDisk || stat?.isDirectory !== false) throw error;
    fs.remove(`${to}.part`);
    copyRange(fs, { path: from, byte: 0 }, { path: `${to}.part`, byte: 0 }, stat.size);
    copyPermissions(fs, from, `${to}.part`);
    fs.rename(`${to}.part`, to);
    fs.syncDirectory(dirname(to));
    fs.remove(from);
  }
  fs.syncDirectory(dirname(to));
  fs.syncDirectory(dirname(from));
}

// The calls of a file system that take a callback, as promises.

import { promised } from '../common/index.ts';
import type { FileHandle, FileSystem } from './file-system.ts';

export function writeAt(file: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  return promised((done) => file.write(bytes, 0, bytes.length, position, done));
}

export function syncFile(file: FileHandle): Promise<void> {
  return promised((done) => file.sync(done));
}

export function syncFolder(fs: FileSystem, folder: string): Promise<void> {
  return promised((done) => fs.syncDirectoryLater(folder, done));
}

// Wraps disk operations in promises, for rare work such as syncs and small files.

import type { Clock } from '../../common/index.ts';
import type { Done, FileSystem } from '../../io/index.ts';
import type { SegmentFile } from '../segment/index.ts';

/** Turns an operation with a callback into a promise. */
export function done(start: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => start((error) => (error === undefined ? resolve() : reject(error))));
}

/** Makes the written bytes of a file durable. @throws GantryError IO, DISK_FULL. */
export async function syncSegment(file: SegmentFile): Promise<void> {
  const handle = file.handle();
  file.pin();
  try {
    await done((end) => handle.sync(end));
  } finally {
    file.unpin();
  }
}

/** Makes created, renamed and removed names in a folder durable. @throws GantryError IO. */
export function syncFolder(fs: FileSystem, folder: string): Promise<void> {
  return done((end) => fs.syncDirectoryLater(folder, end));
}

/** Resolves in the next turn of the event loop. */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve));
}

/**
 * Works like `saveDurably`, but asynchronously: writes and syncs a new file, which then replaces the old one. With
 * `keepsOld`, the old file stays as `.bak`.
 */
export async function saveLater(fs: FileSystem, path: string, text: string, keepsOld: boolean): Promise<void> {
  const bytes = Buffer.from(text, 'utf8');
  const fresh = `${path}.new`;
  const file = fs.open(fresh, 'create');
  try {
    file.truncateSync(0);
    await done((end) => file.write(bytes, 0, bytes.length, 0, end));
    await done((end) => file.sync(end));
  } finally {
    file.close();
  }
  if (keepsOld && fs.stat(path) !== undefined) fs.rename(path, `${path}.bak`);
  fs.rename(fresh, path);
  await syncFolder(fs, path.slice(0, path.lastIndexOf('/')));
}

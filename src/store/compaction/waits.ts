import { type FileSystem, syncFile, syncFolder, withFileAsync, writeAt } from '../../io/index.ts';
import type { SegmentFile } from '../segment/index.ts';

/** Makes the written bytes of a file durable. @throws GantryError IO, DISK_FULL. */
export async function syncSegment(file: SegmentFile): Promise<void> {
  const handle = file.handle();
  file.pin();
  try {
    await syncFile(handle);
  } finally {
    file.unpin();
  }
}

/**
 * Works like `saveDurably`, but asynchronously: writes and syncs a new file, which then replaces the old one. With
 * `keepsOld`, the old file stays as `.bak`.
 */
export async function saveLater(fs: FileSystem, path: string, text: string, keepsOld: boolean): Promise<void> {
  const bytes = Buffer.from(text, 'utf8');
  const fresh = `${path}.new`;
  await withFileAsync(fs, fresh, 'create', async (file) => {
    file.truncateSync(0);
    await writeAt(file, bytes, 0);
    await syncFile(file);
  });
  if (keepsOld && fs.stat(path) !== undefined) fs.rename(path, `${path}.bak`);
  fs.rename(fresh, path);
  await syncFolder(fs, path.slice(0, path.lastIndexOf('/')));
}

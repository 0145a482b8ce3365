import { syncFile } from '../../io/index.ts';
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

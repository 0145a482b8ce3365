// Offers the log and the kept files in a bucket as a source for repairs.

import type { BucketLog } from '../../../../bucket/index.ts';
import type { LogSource } from '../../../../store/index.ts';

/** `open` returns undefined if nothing has been uploaded yet. */
export function bucketSource(open: () => Promise<BucketLog | undefined>): LogSource {
  return {
    name: 'the bucket',
    // An upload takes damaged bytes as they are if no repair comes in time.
    mayHideDamage: true,
    async read(offset, length) {
      const log = await open();
      if (log === undefined) return new Uint8Array(0);
      // A slave does not upload, so its manifest is out of date until it is fetched again.
      if (offset + length > log.manifest.end) await log.refresh();
      const end = Math.min(offset + length, log.manifest.end);
      return end > offset && log.has(offset, end) ? await log.read(offset, end) : new Uint8Array(0);
    },
    async readKept(name, at, length) {
      return (await (await open())?.readKept(name, at, length)) ?? new Uint8Array(0);
    },
  };
}

// This is a checksum of the newest index file, saved at a clean stop. The next start uses it to detect damage, which
// would otherwise silently hide messages from look-ups.

import { crc32 } from 'node:zlib';
import { type FileSystem, withFile } from '../../../io/index.ts';
import type { IndexLayout } from './index-format.ts';

const STEP_BYTES = 1024 * 1024;
/** The checksum covers this many of the newest units (32 MB), plus the header and all slots. */
const COVERED_UNITS = 1_600_000;

/**
 * Returns the CRC-32 of the header, slots and newest COVERED_UNITS units. `units` is the number in use.
 * @throws GantryError IO.
 */
export function indexChecksum(fs: FileSystem, path: string, layout: IndexLayout, units: number): number {
  return withFile(fs, path, 'read', (file) => {
    const step = new Uint8Array(Math.min(STEP_BYTES, layout.fileBytes));
    let checksum = 0;
    const add = (from: number, to: number): void => {
      for (let at = from; at < to;) {
        const got = file.readSync(step, 0, Math.min(step.length, to - at), at);
        if (got === 0) return;
        checksum = crc32(step.subarray(0, got), checksum);
        at += got;
      }
    };
    add(0, layout.unitPosition(0));
    add(layout.unitPosition(Math.max(1, units + 1 - COVERED_UNITS)), layout.unitPosition(units + 1));
    return checksum;
  });
}

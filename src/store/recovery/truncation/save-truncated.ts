// Saves the bytes that are about to be cut off the log, in a file named after their offset.

import { type Clock, endOfData, GantryError, type Logger, promised } from '../../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, syncFile } from '../../../io/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { SegmentFile } from '../../log/segment/index.ts';

const STEP_BYTES = 1024 * 1024;
/** The copy ends after this many zeros. */
const ZERO_RUN_BYTES = 4 * 1024 * 1024;

/** The file with the bytes that were truncated. */
export interface Aside {
  path: string;
  bytes: number;
}

/**
 * Copies the bytes of the log from `offset` on into the file `<folder>/commitlog-<offset>-<time>`, durably. Zeros at
 * the end are left out. Returns undefined if there are only zeros.
 */
export function saveTruncated(
  fs: FileSystem,
  clock: Clock,
  logger: Logger,
  files: readonly SegmentFile[],
  offset: number,
  folder: string,
): Aside | undefined {
  const path = asidePath(folder, offset, clock);
  const step = new Uint8Array(STEP_BYTES);
  let out: ReturnType<FileSystem['open']> | undefined;
  let kept = 0;
  let zeros = 0;
  try {
    for (const file of files) {
      for (let from = Math.max(offset, file.base); from < file.end && zeros < ZERO_RUN_BYTES; from += STEP_BYTES) {
        const length = Math.min(STEP_BYTES, file.end - from);
        const got = file.handle().readSync(step, 0, length, from - file.base);
        const last = endOfData(step, got);
        zeros = last === 0 ? zeros + got : got - last;
        if (last === 0) continue;
        if (out === undefined) {
          makeDirectoryDurably(fs, folder);
          out = fs.open(path, 'create');
        }
        out.writeSync(step, 0, last, from - offset);
        kept = from - offset + last;
      }
    }
    if (out === undefined) return undefined;
    out.syncSync();
  } finally {
    out?.close();
  }
  fs.syncDirectory(folder);
  logger.warn(`${kept} bytes of the log from offset ${offset} on are kept aside in ${path}`);
  return { path, bytes: kept };
}

/**
 * Does the same as `saveTruncated` for an open log. It copies from `offset` to the log's end without blocking. Returns
 * the path of the copy.
 */
export async function copyAside(
  fs: FileSystem,
  clock: Clock,
  log: CommitLog,
  offset: number,
  folder: string,
): Promise<string> {
  const path = asidePath(folder, offset, clock);
  const step = new Uint8Array(Math.min(STEP_BYTES, log.committed - offset));
  makeDirectoryDurably(fs, folder);
  const out = fs.open(path, 'create');
  try {
    for (let at = offset; at < log.committed;) {
      if (at < log.minimum) throw new GantryError('REMOVED', `the log at ${at} has expired while it was copied`);
      const length = Math.min(step.length, log.committed - at, log.fileSize - (at % log.fileSize));
      await promised((done) => log.reads.readUnpaced(at, length, step, done));
      await promised((done) => out.write(step, 0, length, at - offset, done));
      at += length;
    }
    await syncFile(out);
  } catch (error) {
    fs.remove(path);
    throw error;
  } finally {
    out.close();
  }
  fs.syncDirectory(folder);
  return path;
}

function asidePath(folder: string, offset: number, clock: Clock): string {
  return `${folder}/commitlog-${String(offset).padStart(20, '0')}-${clock.now()}`;
}

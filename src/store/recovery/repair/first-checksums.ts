// Makes the checksums of a log that has none, but whose bytes are known to be right: one that is being restored.
// Otherwise the first background pass would make them, and would accept any damage to a head that had happened by then.

import { type FileSystem, syncFile } from '../../../io/index.ts';
import { BLANK_BYTES, RecordView, type Verify } from '../../../message/index.ts';
import { Found, LogReader } from '../../log/scan/index.ts';
import { BLOCK_BYTES, ChecksumTable, checksumsFolder, Rest } from './checksum-table.ts';

const WINDOW_BYTES = 16 * BLOCK_BYTES;

/** The log of a store that is closed. Its bytes may still be arriving. */
export interface ClosedLog {
  /** The physical offsets of its first file and of its end. */
  readonly start: number;
  readonly end: number;
  readonly fileSize: number;
  /**
   * Fills `into` with the bytes from a physical offset on, as soon as they are there. The range is within one file.
   * The result is false if they will not come.
   */
  read(offset: number, into: Uint8Array): Promise<boolean>;
}

/**
 * Checksums the log up to its first frame that is not intact, and returns the start and the end of the last record
 * before that. The checksums are durable on return. The log must be made durable before they are used, and the unused
 * end of each file must be zeros. A start trusts the checksums only if the durable mark has `keepsSums`.
 * @throws GantryError IO, DISK_FULL
 */
export async function writeFirstChecksums(
  fs: FileSystem,
  root: string,
  log: ClosedLog,
  verify: Verify,
): Promise<{ lastRecord: number; end: number }> {
  const checksums = new ChecksumTable(fs, root, log.fileSize);
  const reader = new LogReader();
  const record = new RecordView();
  let buffer = new Uint8Array(Math.min(WINDOW_BYTES, log.fileSize));
  let lastRecord = log.start;
  let at = log.start;
  while (at < log.end) {
    const from = at;
    const fileEnd = from - (from % log.fileSize) + log.fileSize;
    const stop = Math.min(fileEnd, log.end);
    const bytes = buffer.subarray(0, Math.min(buffer.length, stop - from));
    if (!(await log.read(from, bytes))) break;
    reader.setWindow(bytes, from, bytes.length, fileEnd);
    let found = reader.next(verify, record);
    for (; found === Found.RECORD; found = reader.next(verify, record)) {
      lastRecord = at;
      at = reader.position;
    }
    // A filler that no file follows gets no checksum, because the next record is appended in its place.
    const endsFile = found === Found.FILE_END && fileEnd < log.end;
    checksums.extend(from, bytes.subarray(0, at - from + (endsFile ? BLANK_BYTES : 0)));
    if (endsFile) {
      checksums.endFile(at + BLANK_BYTES, Rest.ZEROS);
      checksums.save(fileEnd);
      at = fileEnd;
    } else if (found !== Found.TOO_FEW_BYTES || at + reader.wantedBytes > stop) break;
    else if (reader.wantedBytes > buffer.length) buffer = new Uint8Array(reader.wantedBytes);
    else if (at === from) break;
  }
  checksums.save(at);
  await syncFolder(fs, checksumsFolder(root));
  return { lastRecord, end: at };
}

async function syncFolder(fs: FileSystem, folder: string): Promise<void> {
  if (fs.stat(folder) === undefined) return;
  for (const name of fs.list(folder)) {
    const file = fs.open(`${folder}/${name}`, 'write');
    await syncFile(file).finally(() => file.close());
  }
  fs.syncDirectory(folder);
}

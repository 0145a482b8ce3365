// Makes the checksums of a log that has none, but whose bytes are known to be right: one that was just restored.
// Otherwise the first background pass would make them, and would accept any damage to a head that had happened by then.

import type { FileSystem } from '../../io/index.ts';
import { BLANK_BYTES, RecordView, Verify } from '../../message/index.ts';
import { Found, LogReader } from '../scan/log-reader.ts';
import { BLOCK_BYTES, Rest, SumTable } from './sum-table.ts';

const WINDOW_BYTES = 16 * BLOCK_BYTES;

/** The log of a store that is closed. */
export interface ClosedLog {
  /** The physical offsets of its first file and of its end. Everything between them must be durable. */
  readonly start: number;
  readonly end: number;
  readonly fileSize: number;
  /** Fills `into` with the bytes from a physical offset on. The range is within one file. */
  read(offset: number, into: Uint8Array): unknown;
}

/**
 * The unused end of each file must be zeros. The next start trusts all these sums only if the store was last opened
 * with self-repair, which its durable mark records. The rest of a file gets no sums after a frame that is not sound.
 * @throws GantryError IO, DISK_FULL
 */
export function writeFirstSums(fs: FileSystem, root: string, log: ClosedLog): void {
  const sums = new SumTable(fs, root, log.fileSize);
  const [reader, record] = [new LogReader(), new RecordView()];
  let buffer = new Uint8Array(Math.min(WINDOW_BYTES, log.fileSize));
  for (let base = log.start; base < log.end; base += log.fileSize) {
    const fileEnd = base + log.fileSize;
    const stop = Math.min(fileEnd, log.end);
    for (let from = base, at = base; from < stop; from = at) {
      const bytes = buffer.subarray(0, Math.min(buffer.length, stop - from));
      log.read(from, bytes);
      reader.setWindow(bytes, from, bytes.length, fileEnd);
      let found = reader.next(Verify.STRUCTURE, record);
      for (; found === Found.RECORD; found = reader.next(Verify.STRUCTURE, record)) at = reader.position;
      if (found === Found.FILE_END) at += BLANK_BYTES;
      sums.extend(from, bytes.subarray(0, at - from));
      if (found === Found.FILE_END) sums.endFile(at, Rest.ZEROS);
      if (found !== Found.TOO_FEW_BYTES || at + reader.wantedBytes > stop) break;
      if (reader.wantedBytes > buffer.length) buffer = new Uint8Array(reader.wantedBytes);
      else if (at === from) break;
    }
    sums.save(fileEnd);
  }
}

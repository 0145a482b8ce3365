// Compares a queue's compaction log with the CommitLog (docs/formats/consume-queue.md). Shared records must be equal,
// and no keyed message may be missing after the compacted part. `verifyCompaction` checks the files themselves.

import type { FileSystem } from '../../io/index.ts';
import { BLANK_BYTES, PHYSICAL_OFFSET_AT, type RecordView } from '../../message/index.ts';
import {
  basesIn,
  COMPACTION_UNIT_BYTES,
  CompactionUnit,
  KeyLook,
  logFolderOf,
  queueFolderOf,
  segmentName,
} from '../../store/index.ts';
import { type Fault, MAX_FAULTS } from './fault.ts';
import { FileBytes } from './file-bytes.ts';

const BLOCK_UNITS = 256;
const BLOCK_BYTES = 64 * 1024;

export class CompactionCheck {
  readonly faults: Fault[] = [];
  readonly #fs: FileSystem;
  readonly #logFolder: string;
  readonly #queueFolder: string;
  readonly #bases: readonly number[];
  readonly #logBytes: number;
  /** The queue offset up to which it is compacted. */
  readonly #compactedTo: number;
  readonly #key = new KeyLook();
  /** The next unit, in the file `#bases[#file]`. After the last unit, `#file` is the number of files. */
  readonly #unit = new CompactionUnit();
  #file = -1;
  #index = 0;
  /** These read the queue file and the log file that `#file` names. */
  #units!: FileBytes;
  #copies!: FileBytes;

  constructor(fs: FileSystem, root: string, topic: string, queueId: number, compactedTo: number) {
    this.#fs = fs;
    this.#logFolder = logFolderOf(root, topic, queueId);
    this.#queueFolder = queueFolderOf(root, topic, queueId);
    this.#bases = basesIn(fs, this.#queueFolder);
    this.#logBytes = this.#bases.length === 0 ? 0 : (fs.stat(this.#pathOf(this.#logFolder, 0))?.size ?? 0);
    this.#nextFile();
    // Without a saved position, messages before the first unit may never have been copied.
    this.#compactedTo = Math.max(compactedTo, this.#unit.queueOffset - 1);
  }

  /** Checks the queue's next record in the CommitLog. */
  record(bytes: Uint8Array, record: RecordView): void {
    const { queueOffset, totalSize, physicalOffset } = record;
    while (this.#file < this.#bases.length && this.#unit.queueOffset < queueOffset) this.#next();
    // The compaction log lags behind the CommitLog, which is not a fault.
    if (this.#file >= this.#bases.length) return;
    const start = record.propertiesEnd - totalSize;
    if (this.#unit.queueOffset === queueOffset) {
      this.#compare(bytes, start, totalSize);
      this.#next();
    } else if (queueOffset > this.#compactedTo && totalSize + BLANK_BYTES <= this.#logBytes) {
      if (this.#key.look(bytes, record)) this.#missing(queueOffset, physicalOffset);
    }
  }

  /** The current unit belongs to a later message. Reports one fault for all messages missing before it. */
  #missing(queueOffset: number, physicalOffset: number): void {
    const path = this.#pathOf(this.#queueFolder, this.#file);
    const byte = this.#index * COMPACTION_UNIT_BYTES;
    const last = this.faults.at(-1);
    if (last?.file === path && last.byte === byte) return;
    const missing = `that of message ${queueOffset}, at ${physicalOffset} of the log, is missing before it`;
    this.#fault(path, byte, `it is the unit of message ${this.#unit.queueOffset}; ${missing}`);
  }

  /** Checks that the copy equals the record, except for its position. */
  #compare(bytes: Uint8Array, start: number, size: number): void {
    const { position, size: copySize, queueOffset } = this.#unit;
    const base = this.#bases[this.#file]!;
    const path = this.#pathOf(this.#logFolder, this.#file);
    const at = position - base;
    if (copySize !== size) {
      const reason = `it says that message ${queueOffset} has ${copySize} bytes; its record in the log has ${size}`;
      return this.#fault(this.#pathOf(this.#queueFolder, this.#file), this.#index * COMPACTION_UNIT_BYTES, reason);
    }
    const from = at < 0 ? -1 : this.#copies.at(at, size);
    if (from < 0) return this.#fault(path, at, `the copy of message ${queueOffset}, ${size} bytes, is not all there`);
    const copies = this.#copies.block;
    for (let i = 0; i < size; i++) {
      if (copies[from + i] === bytes[start + i]) continue;
      if (i >= PHYSICAL_OFFSET_AT && i < PHYSICAL_OFFSET_AT + 8) continue;
      const found = copies[from + i]!;
      const wanted = bytes[start + i]!;
      return this.#fault(
        path,
        at + i,
        `it is ${found}, byte ${i} of message ${queueOffset}; in the log that is ${wanted}`,
      );
    }
  }

  /** Moves to the next unit. An invalid unit ends its file; `verifyCompaction` has reported it. */
  #next(): void {
    this.#index++;
    if (!this.#read()) this.#nextFile();
  }

  #nextFile(): void {
    this.#index = 0;
    while (++this.#file < this.#bases.length) {
      this.#units = this.#bytesOf(this.#queueFolder, BLOCK_UNITS * COMPACTION_UNIT_BYTES);
      this.#copies = this.#bytesOf(this.#logFolder, BLOCK_BYTES);
      if (this.#read()) return;
    }
  }

  /** Reads the folder's current file as if it began at 0, because queue files are named after their log files. */
  #bytesOf(folder: string, blockBytes: number): FileBytes {
    const path = this.#pathOf(folder, this.#file);
    return new FileBytes(this.#fs, folder, 1, blockBytes, [{ path, base: 0, size: this.#fs.stat(path)?.size ?? 0 }]);
  }

  /** Reads the unit at `#index`. Returns false if there is none. */
  #read(): boolean {
    const at = this.#units.at(this.#index * COMPACTION_UNIT_BYTES, COMPACTION_UNIT_BYTES);
    return at >= 0 && this.#unit.read(this.#units.view, at);
  }

  #pathOf(folder: string, file: number): string {
    return `${folder}/${segmentName(this.#bases[file]!)}`;
  }

  #fault(file: string, byte: number, reason: string): void {
    if (this.faults.length < MAX_FAULTS) this.faults.push({ of: 'compaction', file, byte, reason });
  }
}

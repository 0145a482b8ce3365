// Reads the records of kept files (docs/formats/kept-files.md) without their indexes, which may be missing or corrupt.
// A frame's checksum depends on its place, so a search can begin at any byte.

import { peekI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { MAGIC_V1, MAGIC_V2, MIN_RECORD_BYTES, PHYSICAL_OFFSET_AT } from '../../message/index.ts';
import { FRAME_HEAD_BYTES, isIntactFrame, type KeptName, keptFolderOf, listKeptFiles } from '../../store/index.ts';
import type { Fault } from './fault.ts';
import { FileBytes } from './file-bytes.ts';

const BLOCK_BYTES = 32 * 1024;

export interface KeptPath extends KeptName {
  readonly path: string;
}

/** Shows the kept files that have records from before the log's start. The log still has those of the others. */
export class KeptFolder {
  readonly files: readonly KeptPath[];
  readonly #fs: FileSystem;

  constructor(fs: FileSystem, root: string, logStart: number) {
    this.#fs = fs;
    this.files = listKeptFiles(fs, root)
      .filter(({ start }) => start < logStart)
      .map((name) => ({ ...name, path: `${keptFolderOf(root)}/${name.name}` }));
  }

  bytesOf({ path, size }: KeptPath): FileBytes {
    return new FileBytes(this.#fs, '', 1, BLOCK_BYTES, this.lengthOf(path) > 0 ? [{ path, base: 0, size }] : []);
  }

  /** It is 0 for a missing file. */
  lengthOf(path: string): number {
    return this.#fs.stat(path)?.size ?? 0;
  }
}

export class KeptCursor {
  /** Where the record that was read last begins. */
  place: Pick<Fault, 'file' | 'byte'> = { file: '', byte: 0 };
  readonly #folder: KeptFolder;
  #number = 0;
  #bytes: FileBytes | undefined;
  /** The place of the next frame in the current file. The record before it ends at the physical offset `#reached`. */
  #at = 0;
  #reached = Number.POSITIVE_INFINITY;

  constructor(folder: KeptFolder) {
    this.#folder = folder;
  }

  /** Returns the first intact record at or after a physical offset. The next call reuses its bytes. */
  from(position: number, onFault: (fault: Fault) => void): Uint8Array | undefined {
    const { files } = this.#folder;
    if (position < this.#reached || position > this.#reached + BLOCK_BYTES) this.#seek(position);
    for (; this.#number < files.length; this.#open(this.#number + 1)) {
      const file = files[this.#number]!;
      while (this.#at < file.size) {
        const at = this.#at;
        const record = this.#recordAt(at);
        this.#at = record === undefined ? this.#search(at + 1, file.size) : at + FRAME_HEAD_BYTES + record.length;
        if (record === undefined) onFault(this.#faultOf(file, at));
        else if (this.#positionAt(at) >= position) {
          this.#reached = this.#positionAt(at) + record.length;
          this.place = { file: file.path, byte: at + FRAME_HEAD_BYTES };
          return record;
        }
      }
    }
    this.#reached = Number.POSITIVE_INFINITY;
    return undefined;
  }

  #faultOf({ path }: KeptPath, at: number): Fault {
    const reason =
      this.#folder.lengthOf(path) > 0 ? `${this.#at - at} bytes hold no intact record` : 'it is missing or empty';
    return { of: 'kept', file: path, byte: at, reason };
  }

  #open(number: number): void {
    const file = this.#folder.files[number];
    if (number !== this.#number || this.#bytes === undefined) this.#bytes = file && this.#folder.bytesOf(file);
    this.#number = number;
    this.#at = 0;
  }

  /** Moves to a frame shortly before a physical offset, by binary search. */
  #seek(position: number): void {
    const { files } = this.#folder;
    const number = files.findIndex(({ end }) => end > position);
    this.#open(number < 0 ? files.length : number);
    if (number < 0 || position <= files[number]!.start) return;
    for (let high = files[number]!.size; high - this.#at > BLOCK_BYTES;) {
      const middle = Math.floor((this.#at + high) / 2);
      const found = this.#search(middle, high);
      if (found < high && this.#positionAt(found) <= position) this.#at = found;
      else high = middle;
    }
  }

  /** Returns where the first intact frame in [from, to) begins, or `to`. */
  #search(from: number, to: number): number {
    const { path } = this.#folder.files[this.#number]!;
    const end = Math.min(to, this.#folder.lengthOf(path) - FRAME_HEAD_BYTES - MIN_RECORD_BYTES + 1);
    for (let at = from; at < end; at++) if (this.#recordAt(at) !== undefined) return at;
    return to;
  }

  #recordAt(at: number): Uint8Array | undefined {
    const bytes = this.#bytes!;
    const head = bytes.at(at, FRAME_HEAD_BYTES + MIN_RECORD_BYTES);
    const magic = head < 0 ? 0 : bytes.view.getInt32(head + FRAME_HEAD_BYTES + 4);
    if (magic !== MAGIC_V1 && magic !== MAGIC_V2) return undefined;
    const length = FRAME_HEAD_BYTES + bytes.view.getInt32(head + FRAME_HEAD_BYTES);
    const start = length > MIN_RECORD_BYTES ? bytes.at(at, length) : -1;
    if (start < 0) return undefined;
    const frame = bytes.block.subarray(start, start + length);
    return isIntactFrame(frame, at) ? frame.subarray(FRAME_HEAD_BYTES) : undefined;
  }

  /** Call this only for the frame that was read last. */
  #positionAt(at: number): number {
    const bytes = this.#bytes!;
    const start = bytes.at(at, FRAME_HEAD_BYTES + MIN_RECORD_BYTES);
    return peekI64(bytes.view, start + FRAME_HEAD_BYTES + PHYSICAL_OFFSET_AT);
  }
}

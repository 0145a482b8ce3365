// DLedger's index says where each entry is stored in the log. Unit N is at byte 32 N (docs/formats/replication.md). It
// is derived from the log. The newest units wait in memory and are written in large pieces.

import { GantryError, peekI64, viewOf, writeI64 } from '../../../common/index.ts';
import { type FileHandle, type FileSystem, syncFile, withFile } from '../../../io/index.ts';
import { ENTRY_MAGIC, type EntryHead } from '../../../message/index.ts';
import { segmentName } from '../../log/segment/segment-directory.ts';

const UNIT_BYTES = 32;
const UNITS_PER_FILE = 5 * 1024 * 1024;
const FILE_BYTES = UNITS_PER_FILE * UNIT_BYTES;
const BUFFER_UNITS = 8192;

export class EntryIndex {
  /** The first and the last entry, or -1 if there is none. */
  begin = -1;
  end = -1;
  endTerm = -1;
  readonly #fs: FileSystem;
  readonly #folder: string;
  readonly #files = new Map<number, FileHandle>();
  readonly #unsynced = new Set<FileHandle>();
  #buffer = new Uint8Array(BUFFER_UNITS * UNIT_BYTES);
  #view = viewOf(this.#buffer);
  /** The number of units in the buffer. They are those of the newest entries. */
  #buffered = 0;

  constructor(fs: FileSystem, folder: string) {
    this.#fs = fs;
    this.#folder = folder;
  }

  /** Adds the entry after `end`, or any entry to an empty index. It never throws. */
  add(index: number, term: number, pos: number, size: number): void {
    if (this.#buffered * UNIT_BYTES === this.#buffer.length) this.#makeRoom();
    const view = this.#view;
    const at = this.#buffered++ * UNIT_BYTES;
    view.setInt32(at, ENTRY_MAGIC);
    writeI64(view, at + 4, pos);
    view.setInt32(at + 12, size);
    writeI64(view, at + 16, index);
    writeI64(view, at + 24, term);
    if (this.begin < 0) this.begin = index;
    this.end = index;
    this.endTerm = term;
  }

  /** Returns the head of an entry. `index` must be between `begin` and `end`. @throws GantryError STORE_DAMAGED, IO */
  get(index: number): EntryHead {
    const inBuffer = index - (this.end + 1 - this.#buffered);
    const unit = inBuffer >= 0 ? unitAt(this.#view, inBuffer * UNIT_BYTES) : this.stored(index);
    if (unit?.index === index) return unit;
    const advice = 'stop the broker and remove this folder, and the next start builds it again';
    throw new GantryError('STORE_DAMAGED', `${this.#folder}: the unit of entry ${index} is corrupt; ${advice}`);
  }

  /** Returns what the files hold in the place of this entry. */
  stored(index: number): EntryHead | undefined {
    const unit = new Uint8Array(UNIT_BYTES);
    this.#fileOf(index).readSync(unit, 0, UNIT_BYTES, (index % UNITS_PER_FILE) * UNIT_BYTES);
    return unitAt(viewOf(unit), 0);
  }

  endOf(index: number): number {
    const { pos, size } = this.get(index);
    return pos + size;
  }

  /** Returns the last entry that ends at or before `offset`, or -1 if there is none. It is quickest near the end. */
  lastBelow(offset: number): number {
    if (this.end < 0) return -1;
    let low = this.end;
    let high = this.end + 1;
    for (let step = 1; this.endOf(low) > offset; step *= 2) {
      if (low === this.begin) return -1;
      [low, high] = [Math.max(this.begin, low - step), low];
    }
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.endOf(middle) > offset) high = middle;
      else low = middle;
    }
    return low;
  }

  /** Forgets all entries after `index`. Their old units stay in the files until they are overwritten. */
  truncateAfter(index: number): void {
    this.endTerm = index < 0 ? -1 : this.get(index).term;
    this.#buffered = Math.max(0, this.#buffered - (this.end - index));
    this.end = index;
    if (index < 0) this.begin = -1;
  }

  /** Makes all units durable. Only one call may run at a time. @throws GantryError IO, DISK_FULL */
  async sync(): Promise<void> {
    this.#write();
    this.#removeUnusedFiles();
    const files = [...this.#unsynced];
    this.#unsynced.clear();
    for (const file of files) await syncFile(file);
  }

  close(): void {
    for (const file of this.#files.values()) file.close();
    this.#files.clear();
  }

  #makeRoom(): void {
    try {
      this.#write();
    } catch {
      // The units stay in memory. The next `sync` reports the failure.
      const longer = new Uint8Array(2 * this.#buffer.length);
      longer.set(this.#buffer);
      this.#buffer = longer;
      this.#view = viewOf(longer);
    }
  }

  #write(): void {
    for (let done = 0; done < this.#buffered;) {
      const index = this.end + 1 - this.#buffered + done;
      const place = index % UNITS_PER_FILE;
      const count = Math.min(this.#buffered - done, UNITS_PER_FILE - place);
      const file = this.#fileOf(index);
      file.writeSync(this.#buffer, done * UNIT_BYTES, count * UNIT_BYTES, place * UNIT_BYTES);
      this.#unsynced.add(file);
      done += count;
    }
    this.#buffered = 0;
  }

  #fileOf(index: number): FileHandle {
    const base = baseOf(index);
    const open = this.#files.get(base);
    if (open !== undefined) return open;
    const path = `${this.#folder}/${segmentName(base)}`;
    if (this.#fs.stat(path)?.size !== FILE_BYTES) this.#create(path);
    const file = this.#fs.open(path, 'write');
    this.#files.set(base, file);
    return file;
  }

  /**
   * A new file is created and sized outside the folder, and then moved in, because Java's DLedger refuses to start on a
   * file of another length.
   */
  #create(path: string): void {
    const isNew = this.#fs.stat(path) === undefined;
    const temporary = isNew ? `${this.#folder}.next` : path;
    if (isNew) this.#fs.remove(temporary);
    withFile(this.#fs, temporary, 'create', (file) => {
      file.truncateSync(FILE_BYTES);
      file.syncSync();
    });
    if (isNew) this.#fs.rename(temporary, path);
    this.#fs.syncDirectory(this.#folder);
  }

  #removeUnusedFiles(): void {
    for (const name of this.#fs.list(this.#folder).sort()) {
      const base = Number(name);
      if (!/^\d{20}$/.test(name) || (base >= baseOf(this.begin) && base <= baseOf(this.end))) continue;
      const file = this.#files.get(base);
      this.#files.delete(base);
      if (file !== undefined) this.#unsynced.delete(file);
      file?.close();
      this.#fs.remove(`${this.#folder}/${name}`);
    }
  }
}

function baseOf(index: number): number {
  return Math.floor(index / UNITS_PER_FILE) * FILE_BYTES;
}

function unitAt(view: DataView, at: number): EntryHead | undefined {
  if (view.getInt32(at) !== ENTRY_MAGIC) return undefined;
  const pos = peekI64(view, at + 4);
  const size = view.getInt32(at + 12);
  return { index: peekI64(view, at + 16), term: peekI64(view, at + 24), pos, size };
}

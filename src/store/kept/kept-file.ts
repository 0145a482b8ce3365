// Reads one kept file through its index. Only the directory is in memory: an entry for each queue of each section.

import { crc32, GantryError, sumBy } from '../../common/index.ts';
import { type FileSystem, withFileAsync } from '../../io/index.ts';
import {
  BLOCK_BYTES,
  type ByteCache,
  CHECKSUM_BYTES,
  isIntactBlock,
  SectionIndex,
  STRIDE,
  seedOf,
  type Units,
} from '../sections/index.ts';
import { FRAME_HEAD_BYTES, isIntactFrame, readOpen, readPadded } from './frames.ts';
import {
  INDEX_TRAILER_BYTES,
  INDEX_VERSION,
  partName,
  type SavedDirectory,
  type SavedPart,
  type SavedRun,
  type SavedSection,
} from './index-builder.ts';
import { mayHave, rowRange } from './key-filter.ts';
import { INDEX_SUFFIX, type KeptName } from './names.ts';

/** Records that are at most this far apart are fetched with one read, of at most MAX_READ_BYTES. */
const MAX_GAP_BYTES = 4096;
const MAX_READ_BYTES = 256 * 1024;

export interface KeptFileDependencies {
  readonly fs: FileSystem;
  /** Holds blocks of the indexes. */
  readonly cache: ByteCache;
  /** Returns the record of a corrupt frame from another copy, or undefined if it is lost. */
  recover(file: KeptFile, at: number, position: number): Promise<Uint8Array | undefined>;
}

export interface Run extends Readonly<SavedRun> {
  readonly section: KeptSection;
}

/** A block of this file's index has failed its checksum. */
export class IndexDamage extends GantryError {
  readonly file: KeptFile;

  constructor(file: KeptFile, at: number) {
    super('STORE_DAMAGED', `${file.path}${INDEX_SUFFIX} is corrupt: the block at byte ${at} has a wrong checksum`);
    this.file = file;
  }
}

export class KeptFile implements KeptName {
  readonly name: string;
  readonly start: number;
  readonly end: number;
  readonly size: number;
  readonly path: string;
  readonly sections: readonly KeptSection[];
  /** Whether some frames were corrupt when the index was built. */
  readonly lacksRecords: boolean;
  /** It is set when another file, or none, has taken this one's place. Reads then fail with REMOVED. */
  isReplaced = false;
  readonly #deps: KeptFileDependencies;
  readonly #filter: IndexPart | undefined;

  constructor(deps: KeptFileDependencies, path: string, name: KeptName, directory: SavedDirectory) {
    ({ name: this.name, start: this.start, end: this.end, size: this.size } = name);
    this.path = path;
    this.lacksRecords = directory.intactBytes < name.size;
    this.#deps = deps;
    this.sections = directory.sections.map((saved, number) => new KeptSection(deps, this, saved, number));
    this.#filter = directory.filter && new IndexPart(deps, this, directory.filter, 'filter');
  }

  get runs(): Run[] {
    return this.sections.flatMap(({ runs }) => runs);
  }

  /** Its length with that of its index, apart from the directory. */
  get diskBytes(): number {
    return this.size + sumBy(this.sections, ({ length }) => length) + (this.#filter?.length ?? 0);
  }

  /** The time of its newest record. */
  get newestMs(): number {
    return this.runs.reduce((newest, { newestMs }) => Math.max(newest, newestMs), 0);
  }

  /** Returns the records of some units, which ascend. A lost record is undefined. */
  async records(units: Units): Promise<Array<Uint8Array | undefined>> {
    const records = await this.#intactRecords(units).finally(() => this.requireCurrent());
    for (let i = 0; i < units.length; i++) {
      records[i] ??= await this.#deps.recover(this, units.at(i), units.position(i));
    }
    return records;
  }

  /** Returns the sections that may have a key with this hash. @throws IndexDamage, and GantryError IO or REMOVED */
  async sectionsWith(hash: number): Promise<readonly KeptSection[]> {
    const row = await this.#filter?.read(...rowRange(hash, this.sections.length));
    return row === undefined ? this.sections : this.sections.filter((_, number) => mayHave(row, number, hash));
  }

  /** Reads every block of the index for its checksum. */
  async checkIndex(): Promise<void> {
    for (const part of [...this.sections, this.#filter]) await part?.check();
  }

  requireCurrent(): void {
    if (this.isReplaced) throw new GantryError('REMOVED', `${this.path} was replaced while it was read`);
  }

  async #intactRecords(units: Units): Promise<Array<Uint8Array | undefined>> {
    const { fs } = this.#deps;
    if (fs.stat(this.path) === undefined) return [];
    const endOf = (i: number): number => units.at(i) + FRAME_HEAD_BYTES + units.size(i);
    return await withFileAsync(fs, this.path, 'read', async (handle) => {
      const records: Array<Uint8Array | undefined> = [];
      while (records.length < units.length) {
        const base = units.at(records.length);
        const isNear = (i: number): boolean =>
          units.at(i) - endOf(i - 1) <= MAX_GAP_BYTES && endOf(i) - base <= MAX_READ_BYTES;
        let to = records.length + 1;
        while (to < units.length && isNear(to)) to++;
        const bytes = await readOpen(handle, base, endOf(to - 1) - base);
        for (let i = records.length; i < to; i++) {
          const frame = bytes.subarray(units.at(i) - base, endOf(i) - base);
          records.push(isIntactFrame(frame, units.at(i)) ? frame.subarray(FRAME_HEAD_BYTES) : undefined);
        }
      }
      return records;
    });
  }
}

/** A section or the key filter, which is read in blocks. */
class IndexPart {
  readonly file: KeptFile;
  /** Its bytes in the index. */
  readonly length: number;
  readonly #deps: KeptFileDependencies;
  readonly #at: number;
  readonly #name: string;

  constructor(deps: KeptFileDependencies, file: KeptFile, saved: SavedPart, part: number | 'filter') {
    ({ at: this.#at, length: this.length } = saved);
    this.file = file;
    this.#deps = deps;
    this.#name = partName(file, part);
  }

  /** Reads every block for its checksum. */
  async check(): Promise<void> {
    for (let block = 0; block * STRIDE < this.length; block++) await this.#fetch(block);
  }

  async read(from: number, to: number): Promise<Buffer> {
    const parts: Buffer[] = [];
    for (let block = Math.floor(from / BLOCK_BYTES); block * BLOCK_BYTES < to; block++) {
      const base = block * BLOCK_BYTES;
      parts.push((await this.#block(block)).subarray(Math.max(0, from - base), to - base));
    }
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  #block(block: number): Promise<Buffer> {
    return this.#deps.cache.load(`${this.#name} ${block}`, () => this.#fetch(block));
  }

  async #fetch(block: number): Promise<Buffer> {
    const { file } = this;
    const at = this.#at + block * STRIDE;
    const length = Math.min(STRIDE, this.length - block * STRIDE);
    const bytes = await readPadded(this.#deps.fs, file.path + INDEX_SUFFIX, at, length).finally(() =>
      file.requireCurrent(),
    );
    if (!isIntactBlock(bytes, seedOf(this.#name), block)) throw new IndexDamage(file, at);
    return bytes.subarray(0, -CHECKSUM_BYTES);
  }
}

export class KeptSection extends IndexPart {
  /** Its records begin at physical offsets in [from, to). */
  readonly from: number;
  readonly to: number;
  readonly runs: readonly Run[];
  #index: SectionIndex | undefined;

  constructor(deps: KeptFileDependencies, file: KeptFile, saved: SavedSection, number: number) {
    super(deps, file, saved, number);
    ({ from: this.from, to: this.to } = saved);
    this.runs = saved.runs.map((run) => ({ ...run, section: this }));
  }

  /** Like the methods of its result, this throws IndexDamage, and GantryError IO or REMOVED. */
  async index(): Promise<SectionIndex> {
    this.#index ??= new LocalIndex(await this.read(0, BLOCK_BYTES), (from, to) => this.read(from, to));
    return this.#index;
  }
}

class LocalIndex extends SectionIndex {
  readonly #read: (from: number, to: number) => Promise<Buffer>;

  constructor(start: Buffer, read: (from: number, to: number) => Promise<Buffer>) {
    super(start);
    this.#read = read;
  }

  protected read(from: number, to: number): Promise<Buffer> {
    return this.#read(from, to);
  }
}

/** Returns undefined if the index of the kept file at `path` is missing, or its directory is corrupt. */
export async function readDirectory(fs: FileSystem, path: string, name: string): Promise<SavedDirectory | undefined> {
  const indexPath = path + INDEX_SUFFIX;
  const end = (fs.stat(indexPath)?.size ?? 0) - INDEX_TRAILER_BYTES;
  if (end <= 0) return undefined;
  const trailer = await readPadded(fs, indexPath, end, INDEX_TRAILER_BYTES);
  const length = trailer.readUInt32BE(0);
  const json = length > 0 && length <= end ? await readPadded(fs, indexPath, end - length, length) : undefined;
  if (json === undefined || crc32(json) !== trailer.readUInt32BE(4)) return undefined;
  const directory = JSON.parse(json.toString()) as SavedDirectory;
  return directory.version === INDEX_VERSION && directory.name === name ? directory : undefined;
}

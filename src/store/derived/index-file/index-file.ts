// Holds one index file, and looks a key up by following the chain of units in its slot. Older files are read from disk,
// the newest from its writer's memory. A chain must lead to ever smaller unit numbers; otherwise the walk stops and
// reports damage.

import { peekI64, viewOf } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { type RangeReader, SegmentFile, type Steps } from '../../log/segment/index.ts';
import { type IndexHeader, type IndexLayout, SLOT_BYTES, UNIT_BYTES } from './index-format.ts';
import type { IndexWriter } from './index-writer.ts';

/** The number of units fetched by one read on a walk: one key's messages are often close together. */
const BLOCK_UNITS = 204;

export class IndexFile {
  readonly name: string;
  readonly path: string;
  readonly layout: IndexLayout;
  /** The writer shares this object while there is one. */
  readonly header: IndexHeader;
  /** Set while the file grows, and until it is completely written. */
  writer: IndexWriter | undefined;
  /** The slot table after a truncation, when the one on disk is outdated and there is no writer. */
  slots: Int32Array | undefined;
  /** Whether damage was found and reported. If so, `header` may be a guess, and no more keys go in. */
  damaged = false;

  constructor(folder: string, name: string, layout: IndexLayout, header: IndexHeader) {
    this.name = name;
    this.path = `${folder}/${name}`;
    this.layout = layout;
    this.header = header;
  }

  get isFull(): boolean {
    return this.header.indexCount >= this.layout.units;
  }

  /** Returns whether a query for [begin, end] must look into this file, because their time ranges overlap. */
  matches(begin: number, end: number): boolean {
    const { beginTimestamp, endTimestamp } = this.header;
    return (
      (begin < beginTimestamp && end > endTimestamp) ||
      (begin >= beginTimestamp && begin <= endTimestamp) ||
      (end >= beginTimestamp && end <= endTimestamp)
    );
  }
}

/** A unit whose hash is that of the key. */
export interface IndexUnit {
  physicalOffset: number;
  /** The store time in ms according to the unit: up to 999 ms before the real one. */
  storeTimestamp: number;
}

/** The units of a key hash whose times are in [begin, end]. */
export interface ChainQuery {
  readonly hash: number;
  readonly begin: number;
  readonly end: number;
}

export interface ChainDependencies {
  readonly fs: FileSystem;
  readonly ranges: RangeReader;
}

/** An index file as a RangeReader needs it. */
class OpenIndexFile extends SegmentFile {
  readonly #path: string;

  constructor(fs: FileSystem, { path, layout }: IndexFile) {
    super(fs, '', 0, layout.fileBytes, true);
    this.#path = path;
    this.adopt(fs.open(path, 'read'));
  }

  override get path(): string {
    return this.#path;
  }
}

/** A walk that ends leaves its buffer to the next one. */
let spareBlock: { readonly bytes: Uint8Array; readonly view: DataView } | undefined;

/** Finds the units of a query in one file, newest first. It must be closed. */
export class ChainWalk {
  /** Why the walk has ended early, if it has. */
  damage: string | undefined;
  /** Limits the units that are visited, and is counted down. If it is below 0, the limit has ended the walk. */
  allowedUnits: number = Number.POSITIVE_INFINITY;
  readonly file: IndexFile;
  readonly #deps: ChainDependencies;
  readonly #query: ChainQuery;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  /** `#bytes` holds the units [first, end). */
  #first = 0;
  #end = 0;
  /** The next unit of the chain. It is 0 at the end, and undefined before the slot is read. */
  #unit: number | undefined;
  #opened: SegmentFile | undefined;

  constructor(deps: ChainDependencies, file: IndexFile, query: ChainQuery) {
    this.#deps = deps;
    this.file = file;
    this.#query = query;
    this.#bytes = spareBlock?.bytes ?? new Uint8Array(BLOCK_UNITS * UNIT_BYTES);
    this.#view = spareBlock?.view ?? viewOf(this.#bytes);
    spareBlock = undefined;
  }

  /** Returns undefined at the end. @throws GantryError IO when the file cannot be read. */
  *next(): Steps<IndexUnit | undefined> {
    const { layout, header } = this.file;
    const { hash: keyHash, begin, end } = this.#query;
    const view = this.#view;
    const slot = keyHash % layout.slots;
    this.#unit ??= yield* this.#headOf(slot);
    while (this.#unit > 0 && this.allowedUnits-- > 0) {
      const unit: number = this.#unit;
      if (unit < this.#first || unit >= this.#end) yield* this.#load(unit);
      const at = (unit - this.#first) * UNIT_BYTES;
      const hash = view.getInt32(at);
      const timeDiff = view.getInt32(at + 12);
      const previous = view.getInt32(at + 16);
      if (hash < 0 || timeDiff < 0 || hash % layout.slots !== slot) {
        this.#unit = this.#stop(`unit ${unit} does not belong to slot ${slot}, whose chain leads there`);
        break;
      }
      // The first unit's timeDiff counts from the end of the previous file, so its time is taken from the header.
      const storeTimestamp = header.beginTimestamp + (unit === 1 ? 0 : timeDiff * 1000);
      if (storeTimestamp < begin) break;
      const isOlder = previous >= 0 && previous < unit;
      this.#unit = isOlder ? previous : this.#stop(`unit ${unit} names unit ${previous} as the one before it`);
      if (hash === keyHash && storeTimestamp <= end) return { physicalOffset: peekI64(view, at + 4), storeTimestamp };
    }
    return undefined;
  }

  close(): void {
    this.#opened?.close();
    spareBlock = { bytes: this.#bytes, view: this.#view };
  }

  #stop(damage: string): 0 {
    this.damage = damage;
    return 0;
  }

  *#headOf(slot: number): Steps<number> {
    const { file } = this;
    if (!file.damaged && file.header.indexCount <= 1) return 0;
    const slots = file.writer?.slots ?? file.slots;
    if (slots === undefined) yield* this.#read(file.layout.slotPosition(slot), SLOT_BYTES);
    const unit = slots?.[slot] ?? this.#view.getInt32(0);
    const bound = file.damaged ? file.layout.units : file.header.indexCount;
    return unit < bound ? unit : this.#stop(`slot ${slot} points to unit ${unit} of ${bound - 1}`);
  }

  /**
   * Takes a unit from the writer's memory, or reads it. If it is near the one before, the next ones are likely to be
   * near too, so a block that ends with it is read.
   */
  *#load(unit: number): Steps {
    const isInMemory = this.file.writer?.unitInMemory(unit, this.#bytes) === true;
    const isNear = this.#end > 0 && this.#first - unit < BLOCK_UNITS;
    this.#first = isInMemory || !isNear ? unit : Math.max(1, unit - BLOCK_UNITS + 1);
    this.#end = unit + 1;
    if (!isInMemory) {
      yield* this.#read(this.file.layout.unitPosition(this.#first), (this.#end - this.#first) * UNIT_BYTES);
    }
  }

  *#read(position: number, length: number): Steps {
    // The writer's handle saves opening the file, but may be closed during a wait.
    const handle = this.#opened === undefined ? this.file.writer?.handle : this.#opened.openHandle;
    if (length === UNIT_BYTES && this.#deps.ranges.readOneCached(handle, position, length, this.#bytes)) return;
    this.#opened ??= new OpenIndexFile(this.#deps.fs, this.file);
    yield* this.#deps.ranges.readOne(this.#opened, position, length, this.#bytes);
  }
}

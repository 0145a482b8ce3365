// Holds one index file, and looks a key up by following the chain of units in its slot. Older files are read from disk,
// the newest from its writer's memory. A chain must lead to ever smaller unit numbers; otherwise the walk stops and
// reports damage.

import { peekI64, promised, viewOf } from '../../common/index.ts';
import type { FileHandle, FileSystem } from '../../io/index.ts';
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

/**
 * Yields the units of a key hash with times in [begin, end], newest first.
 * @param onDamage called with the reason if the walk ends early.
 * @param allowed limits the units that are visited, and is counted down. If it is below 0 afterwards, the limit has
 * ended the walk.
 * @throws GantryError IO when the file cannot be read.
 */
export async function* walkChain(
  fs: FileSystem,
  file: IndexFile,
  keyHash: number,
  begin: number,
  end: number,
  onDamage: (what: string) => void,
  allowed: { units: number } = { units: Number.POSITIVE_INFINITY },
): AsyncGenerator<IndexUnit, void, void> {
  const { layout, header } = file;
  const bound = file.damaged ? layout.units : header.indexCount;
  if (bound <= 1) return;
  const slot = keyHash % layout.slots;
  const reader = new ChainReader(fs, file);
  try {
    let unit = await reader.slot(slot);
    if (unit <= 0) return;
    if (unit >= bound) return onDamage(`slot ${slot} points to unit ${unit} of ${bound - 1}`);
    while (allowed.units-- > 0) {
      if (!reader.has(unit)) await reader.read(unit);
      const at = reader.position(unit);
      const hash = reader.view.getInt32(at);
      const timeDiff = reader.view.getInt32(at + 12);
      const previous = reader.view.getInt32(at + 16);
      if (hash < 0 || timeDiff < 0 || hash % layout.slots !== slot) {
        return onDamage(`unit ${unit} does not belong to slot ${slot}, whose chain leads there`);
      }
      // The first unit's timeDiff counts from the end of the previous file, so its time is taken from the header.
      const storeTimestamp = header.beginTimestamp + (unit === 1 ? 0 : timeDiff * 1000);
      if (hash === keyHash && storeTimestamp >= begin && storeTimestamp <= end) {
        yield { physicalOffset: peekI64(reader.view, at + 4), storeTimestamp };
      }
      if (previous === 0 || storeTimestamp < begin) return;
      if (previous < 0 || previous >= unit) return onDamage(`unit ${unit} names unit ${previous} as the one before it`);
      unit = previous;
    }
  } finally {
    reader.close();
  }
}

/** Loads units into `view`, either from the writer's memory or by reading a block that ends with the unit asked for. */
class ChainReader {
  readonly view: DataView;
  readonly #fs: FileSystem;
  readonly #file: IndexFile;
  readonly #bytes = new Uint8Array(BLOCK_UNITS * UNIT_BYTES);
  #first = 0;
  #count = 0;
  #handle: FileHandle | undefined;

  constructor(fs: FileSystem, file: IndexFile) {
    this.#fs = fs;
    this.#file = file;
    this.view = viewOf(this.#bytes);
  }

  async slot(slot: number): Promise<number> {
    const slots = this.#file.writer?.slots ?? this.#file.slots;
    if (slots !== undefined) return slots[slot]!;
    await this.#read(this.#file.layout.slotPosition(slot), SLOT_BYTES);
    return this.view.getInt32(0);
  }

  /** Returns whether a unit is available in `view`. A unit in the writer's memory is copied there first. */
  has(unit: number): boolean {
    if (unit >= this.#first && unit < this.#first + this.#count) return true;
    if (this.#file.writer?.unitInMemory(unit, this.#bytes) !== true) return false;
    this.#first = unit;
    this.#count = 1;
    return true;
  }

  position(unit: number): number {
    return (unit - this.#first) * UNIT_BYTES;
  }

  async read(unit: number): Promise<void> {
    const first = Math.max(1, unit - BLOCK_UNITS + 1);
    this.#count = 0;
    await this.#read(this.#file.layout.unitPosition(first), (unit - first + 1) * UNIT_BYTES);
    this.#first = first;
    this.#count = unit - first + 1;
  }

  close(): void {
    this.#handle?.close();
  }

  async #read(position: number, length: number): Promise<void> {
    this.#handle ??= this.#fs.open(this.#file.path, 'read');
    const handle = this.#handle;
    const got = await promised<number>((done) => handle.read(this.#bytes, 0, length, position, done));
    this.#bytes.fill(0, got, length);
  }
}

// An extract is the form in which the cache keeps records. It holds the records of one queue from one window
// (windows.ts), back to back, in pages.

import { assert, setBytes } from '../../common/index.ts';
import { Units } from '../../store/index.ts';

const PAGE_BYTES = 32 * 1024;
/** These pages hold one window. */
const MAX_SPARE_PAGES = (8 * 1024 * 1024) / PAGE_BYTES;

/**
 * The pages of extracts are used again. Node frees buffers that have lived for a while only at a full garbage
 * collection, and starts one only after 64 MB of them have piled up. All pages have one size, so any fits any need.
 */
export class Pages {
  readonly #spare: Uint8Array[] = [];

  take(): Uint8Array {
    return this.#spare.pop() ?? new Uint8Array(PAGE_BYTES);
  }

  giveBack(pages: readonly Uint8Array[]): void {
    for (const page of pages) {
      if (page.length === PAGE_BYTES && this.#spare.length < MAX_SPARE_PAGES) this.#spare.push(page);
    }
  }
}

export class Extract {
  readonly units: Units;
  readonly byteLength: number;
  /** Where each record begins in the pages, and where the last one ends. */
  readonly #starts: Uint32Array;
  #pages: Uint8Array[] = [];
  /** The number of records that `fill` has completed. */
  #filled = 0;

  /** The extract has no records until `fill` has been given its window. */
  constructor(units: Units) {
    // The units are copied, because a view of them would keep all units of the topic in memory.
    this.units = new Units(Buffer.from(units.bytes));
    const starts = new Uint32Array(units.length + 1);
    for (let i = 0; i < units.length; i++) starts[i + 1] = starts[i]! + units.size(i);
    this.#starts = starts;
    this.byteLength = starts[units.length]! + units.bytes.length + starts.byteLength;
  }

  get isWhole(): boolean {
    return this.#filled === this.units.length;
  }

  /**
   * Copies this queue's bytes out of the next part of the window. The part begins at `base`, which is a position like
   * those of `Units.at`. A record may reach over several parts.
   */
  fill(part: Uint8Array, base: number, pool: Pages): void {
    const { units } = this;
    const starts = this.#starts;
    for (let i = this.#filled; i < units.length && units.at(i) < base + part.length; i++) {
      // Adding `shift` turns a position in the pages into one in the part.
      const shift = units.at(i) - base - starts[i]!;
      const end = Math.min(starts[i + 1]!, part.length - shift);
      for (let at = Math.max(starts[i]!, -shift); at < end;) {
        const inPage = at % PAGE_BYTES;
        const page = (at - inPage) / PAGE_BYTES;
        while (this.#pages.length <= page) this.#addPage(pool);
        const length = Math.min(end - at, PAGE_BYTES - inPage);
        setBytes(this.#pages[page]!, new Uint8Array(part.buffer, part.byteOffset + shift + at, length), inPage);
        at += length;
      }
      // An unfinished record does not end the loop, because the next unit may point to the same record.
      if (end === starts[i + 1]!) this.#filled = i + 1;
    }
  }

  /** The last page is just long enough for the remainder, and is never used again. */
  #addPage(pool: Pages): void {
    const left = this.#starts[this.units.length]! - this.#pages.length * PAGE_BYTES;
    this.#pages.push(left < PAGE_BYTES ? new Uint8Array(left) : pool.take());
  }

  get hasPages(): boolean {
    return this.#pages.length > 0;
  }

  /** Gives the pages back. The records can't be read afterwards. */
  release(pool: Pages): void {
    pool.giveBack(this.#pages);
    this.#pages = [];
  }

  /** Returns a copy of the records [first, end). A view would change under its reader when the pages are used again. */
  copy(first: number, end: number): Uint8Array {
    assert(this.hasPages, 'an extract is read only while it has its pages');
    const from = this.#starts[first]!;
    const to = this.#starts[end]!;
    const bytes = Buffer.allocUnsafe(to - from);
    for (let at = from; at < to;) {
      const inPage = at % PAGE_BYTES;
      const length = Math.min(to - at, PAGE_BYTES - inPage);
      setBytes(bytes, this.#pages[(at - inPage) / PAGE_BYTES]!.subarray(inPage, inPage + length), at - from);
      at += length;
    }
    return bytes;
  }
}

// An extract is the form in which the cache keeps records. It holds the records of one queue from one window
// (windows.ts), back to back, in pages.

import { assert, setBytes } from '../../common/index.ts';
import { PAGE_BYTES, type Pages } from './buffers.ts';
import { Units } from './section-format.ts';

export class Extract {
  readonly units: Units;
  readonly byteLength: number;
  /** Where each record begins in the pages, and where the last one ends. */
  readonly #starts: Uint32Array;
  #pages: Uint8Array[];

  /**
   * `window` has the records from `base` on, where `base` is a position like those of `Units.at`. The records are
   * copied out of `window`.
   */
  constructor(units: Units, window: Uint8Array, base: number, pool: Pages) {
    // The units are copied too, because a view of them would keep all units of the topic in memory.
    this.units = new Units(Buffer.from(units.bytes));
    const starts = new Uint32Array(units.length + 1);
    for (let i = 0; i < units.length; i++) starts[i + 1] = starts[i]! + units.size(i);
    const pages = pool.take(starts[units.length]!);
    const { buffer, byteOffset } = window;
    for (let i = 0; i < units.length; i++) {
      const shift = byteOffset + units.at(i) - base - starts[i]!;
      for (let at = starts[i]!, end = starts[i + 1]!; at < end; ) {
        const inPage = at % PAGE_BYTES;
        const length = Math.min(end - at, PAGE_BYTES - inPage);
        setBytes(pages[(at - inPage) / PAGE_BYTES]!, new Uint8Array(buffer, shift + at, length), inPage);
        at += length;
      }
    }
    this.#starts = starts;
    this.#pages = pages;
    this.byteLength = starts[units.length]! + units.bytes.length + starts.byteLength;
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
    const [from, to] = [this.#starts[first]!, this.#starts[end]!];
    const bytes = Buffer.allocUnsafe(to - from);
    for (let at = from; at < to; ) {
      const inPage = at % PAGE_BYTES;
      const length = Math.min(to - at, PAGE_BYTES - inPage);
      setBytes(bytes, this.#pages[(at - inPage) / PAGE_BYTES]!.subarray(inPage, inPage + length), at - from);
      at += length;
    }
    return bytes;
  }
}

// Says which sections of a kept file may have a key, so that a look-up reads one block instead of one for each section.
// Each section has a blocked Bloom filter. A hash selects a row, and the rows of all sections lie side by side.
//
//   row 0: [ cell of section 0 ][ cell of section 1 ] …   row 1: [ cell of section 0 ] …

import { objectBytes, type PausableWork, type SectionBuilder } from '../sections/index.ts';

/** A section with the most keys gets 8 bits for each, and is then read in vain for about 3% of the look-ups. */
const ROW_BITS = 13;
const ROWS = 2 ** ROW_BITS;
const CELL_BYTES = 64;
/** A key sets three bits of its cell. Each is chosen by so many bits of its mixed hash. */
const PLACE_BITS = 9;
const PLACES = 3;

/** Returns the filter of one section, which has all of its keys by now. */
export function filterOf(section: SectionBuilder): Uint8Array {
  const cells = new Uint8Array(ROWS * CELL_BYTES);
  section.forEachKeyHash((hash) => {
    const cell = rowOf(hash) * CELL_BYTES;
    for (let n = 0, places = placesOf(hash); n < PLACES; n++, places >>>= PLACE_BITS) {
      cells[cell + ((places >>> 3) % CELL_BYTES)]! |= 1 << (places & 7);
    }
  });
  return cells;
}

/** Returns the filters of all sections by rows. The buffer has room for the checksums of its first `length` bytes. */
export function* interleave(filters: readonly Uint8Array[]): PausableWork<{ buffer: Uint8Array; length: number }> {
  const length = ROWS * filters.length * CELL_BYTES;
  const buffer = new Uint8Array(objectBytes(length));
  for (const [section, cells] of filters.entries()) {
    for (let row = 0; row < ROWS; row++) {
      buffer.set(
        cells.subarray(row * CELL_BYTES, (row + 1) * CELL_BYTES),
        (row * filters.length + section) * CELL_BYTES,
      );
    }
    yield;
  }
  return { buffer, length };
}

/** Returns where the row of a hash begins and ends among the interleaved filters of so many sections. */
export function rowRange(hash: number, sections: number): [from: number, to: number] {
  const from = rowOf(hash) * sections * CELL_BYTES;
  return [from, from + sections * CELL_BYTES];
}

/** `row` is the row of this hash. */
export function mayHave(row: Uint8Array, section: number, hash: number): boolean {
  for (let n = 0, places = placesOf(hash); n < PLACES; n++, places >>>= PLACE_BITS) {
    if ((row[section * CELL_BYTES + ((places >>> 3) % CELL_BYTES)]! & (1 << (places & 7))) === 0) return false;
  }
  return true;
}

function rowOf(hash: number): number {
  return mixed(hash) >>> (32 - ROW_BITS);
}

function placesOf(hash: number): number {
  return mixed(~hash);
}

/** Java's hashes of similar keys differ in few bits. */
function mixed(hash: number): number {
  const once = Math.imul(hash ^ (hash >>> 16), 0x9e3779b1);
  const twice = Math.imul(once ^ (once >>> 15), 0x9e3779b1);
  return (twice ^ (twice >>> 16)) >>> 0;
}

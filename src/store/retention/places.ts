// A set of records of the log, each by its physical offset and size. It takes 8 bytes for each, and is sorted in small
// parts, because one sort of millions would block.

import { newList } from '../../common/index.ts';

/** An entry is one number: the offset within its stretch, above 31 bits for the size. */
const STRETCH_BYTES = 2 ** 22;
const SIZES = 2 ** 31;

export interface PlaceBatch {
  readonly positions: number[];
  readonly sizes: number[];
}

export class Places {
  readonly #stretches = new Map<number, number[]>();

  /** A record may be added more than once. */
  add(position: number, size: number): void {
    const stretch = Math.floor(position / STRETCH_BYTES);
    this.#stretches.getOrInsertComputed(stretch, newList).push((position % STRETCH_BYTES) * SIZES + size);
  }

  /** Yields each record once, in the order of the log. A batch ends with the record that brings it to a limit. */
  *batches(maxRecords: number, maxBytes: number): Generator<PlaceBatch> {
    let batch: PlaceBatch = { positions: [], sizes: [] };
    let bytes = 0;
    for (const stretch of Float64Array.from(this.#stretches.keys()).sort()) {
      let last = -1;
      for (const entry of new Float64Array(this.#stretches.get(stretch)!).sort()) {
        if (entry === last) continue;
        last = entry;
        bytes += entry % SIZES;
        batch.sizes.push(entry % SIZES);
        const count = batch.positions.push(stretch * STRETCH_BYTES + Math.floor(entry / SIZES));
        if (count < maxRecords && bytes < maxBytes) continue;
        yield batch;
        batch = { positions: [], sizes: [] };
        bytes = 0;
      }
    }
    if (batch.positions.length > 0) yield batch;
  }
}

import { firstReached } from '../../common/index.ts';
import type { BatchChange, KeyRange } from '../database/index.ts';

export type Row = readonly [key: Buffer, value: Buffer];

/** The rows of one column family. */
export class SortedRows {
  readonly #rows: Row[] = [];

  get(key: Uint8Array): Buffer | undefined {
    const row = this.#rows[this.#countBelow(key)];
    return row?.[0].equals(key) ? row[1] : undefined;
  }

  within({ from, to, reverse }: KeyRange): Row[] {
    const rows = this.#rows.slice(from && this.#countBelow(from), to && this.#countBelow(to));
    return reverse ? rows.reverse() : rows;
  }

  apply({ key, value, end }: BatchChange): void {
    const at = this.#countBelow(key);
    const found = this.#rows[at]?.[0].equals(key) ? 1 : 0;
    if (value !== undefined) this.#rows.splice(at, found, [key, value]);
    else this.#rows.splice(at, end === undefined ? found : this.#countBelow(end) - at);
  }

  #countBelow(key: Uint8Array): number {
    return firstReached(0, this.#rows.length, (i) => Buffer.compare(this.#rows[i]![0], key) >= 0);
  }
}

// A binary heap of open keys, from which any key can be removed.

import { grown, NO_U16, nextRows } from './columns.ts';
import type { OpenKey } from './open-key.ts';

/** `ranks` is the column by which the heap is sorted. It is passed each time, because growth replaces it. */
export class KeyHeap {
  #size = 0;
  #rows = 0;
  #keys = NO_U16;
  /** Where each key is in `#keys`. For a key that is not in the heap, it has any value. */
  #places = NO_U16;

  get size(): number {
    return this.#size;
  }

  get first(): OpenKey | undefined {
    return this.#size === 0 ? undefined : this.#keys[0];
  }

  /** The memory is taken only when a key needs it, because a heap may stay empty or short. */
  grow(rows: number): void {
    this.#rows = rows;
  }

  add(key: OpenKey, ranks: Float64Array): void {
    if (key >= this.#places.length) this.#places = grown(this.#places, this.#rows);
    if (this.#size === this.#keys.length) this.#keys = grown(this.#keys, nextRows(this.#size, this.#rows - this.#size));
    this.#settle(key, this.#size++, ranks);
  }

  /** Does nothing if the key is not in this heap. */
  remove(key: OpenKey, ranks: Float64Array): void {
    if (key >= this.#places.length) return;
    const at = this.#places[key]!;
    if (at >= this.#size || this.#keys[at] !== key) return;
    const last = this.#keys[--this.#size]!;
    if (last !== key) this.#settle(last, at, ranks);
  }

  #settle(key: OpenKey, from: number, ranks: Float64Array): void {
    const keys = this.#keys;
    const places = this.#places;
    const size = this.#size;
    const rank = ranks[key]!;
    let at = from;
    while (at > 0) {
      const parent = keys[(at - 1) >> 1]!;
      if (ranks[parent]! <= rank) break;
      keys[at] = parent;
      places[parent] = at;
      at = (at - 1) >> 1;
    }
    for (let below = 2 * at + 1; below < size; below = 2 * at + 1) {
      if (below + 1 < size && ranks[keys[below + 1]!]! < ranks[keys[below]!]!) below++;
      const child = keys[below]!;
      if (ranks[child]! >= rank) break;
      keys[at] = child;
      places[child] = at;
      at = below;
    }
    keys[at] = key;
    places[key] = at;
  }
}

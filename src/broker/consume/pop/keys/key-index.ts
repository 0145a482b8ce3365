// A hash index of open keys, with a chain for each bucket. The caller compares the keys of a chain, which ends with 0.

import { grown, NO_U16 } from './columns.ts';
import type { OpenKey } from './open-key.ts';

export class KeyIndex {
  /** Its length is a power of two. */
  #first = NO_U16;
  #next = NO_U16;
  #hash = NO_U16;

  first(hash: number): OpenKey {
    return this.#first.length === 0 ? 0 : this.#first[hash & (this.#first.length - 1)]!;
  }

  next(key: OpenKey): OpenKey {
    return this.#next[key]!;
  }

  add(key: OpenKey, hash: number): void {
    const bucket = hash & (this.#first.length - 1);
    this.#hash[key] = hash;
    this.#next[key] = this.#first[bucket]!;
    this.#first[bucket] = key;
  }

  /** Does nothing if the key is not in the index. */
  remove(key: OpenKey): void {
    const next = this.#next;
    const bucket = this.#hash[key]! & (this.#first.length - 1);
    let before = this.#first[bucket]!;
    if (before === key) {
      this.#first[bucket] = next[key]!;
      return;
    }
    while (before !== 0 && next[before] !== key) before = next[before]!;
    if (before !== 0) next[before] = next[key]!;
  }

  grow(rows: number): void {
    const [firsts, next] = [this.#first, this.#next];
    this.#hash = grown(this.#hash, rows);
    this.#next = new Uint16Array(rows);
    this.#first = new Uint16Array(2 ** Math.floor(Math.log2(rows)));
    for (const first of firsts) for (let key = first; key !== 0; key = next[key]!) this.add(key, this.#hash[key]!);
  }
}

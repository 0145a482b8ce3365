// Walks over a range of rows with an iterator of RocksDB's library.

import type { KeyRange, RowIterator, RowVisitor } from '../../database/index.ts';
import { type CApi, type CFunction, newSlot, type Pointer, slotValue } from './c-api.ts';
import { lanes } from './lanes.ts';

export class NativeIterator implements RowIterator {
  readonly #api: CApi;
  readonly #path: string;
  readonly #options: Pointer;
  readonly #iterator: Pointer;
  readonly #length = newSlot();
  /** The library reads the bounds from these buffers until `close`. */
  readonly #bounds: Buffer[] = [];
  readonly #onward: CFunction;
  #move: CFunction;

  constructor(api: CApi, path: string, db: Pointer, family: Pointer, { from, to, reverse }: KeyRange) {
    const { c } = api;
    this.#api = api;
    this.#path = path;
    this.#options = c.readoptions_create();
    c.readoptions_set_background_purge_on_iterator_cleanup(this.#options, 1);
    if (from?.length) this.#bound(c.readoptions_set_iterate_lower_bound, Buffer.from(from));
    if (to?.length) this.#bound(c.readoptions_set_iterate_upper_bound, Buffer.from(to));
    this.#iterator = c.create_iterator_cf(db, this.#options, family);
    this.#move = reverse ? c.iter_seek_to_last : c.iter_seek_to_first;
    this.#onward = reverse ? c.iter_prev : c.iter_next;
  }

  async step(): Promise<void> {
    await lanes.reads.call(this.#move, this.#iterator);
    this.#move = this.#onward;
  }

  stepSync(): void {
    this.#move(this.#iterator);
    this.#move = this.#onward;
  }

  show(visit: RowVisitor): boolean {
    const { c } = this.#api;
    if (c.iter_valid(this.#iterator) !== 0) return visit(this.#read(c.iter_key), this.#read(c.iter_value));
    this.#api.call(this.#path, c.iter_get_error, this.#iterator);
    return false;
  }

  close(): void {
    this.#api.c.iter_destroy(this.#iterator);
    this.#api.c.readoptions_destroy(this.#options);
  }

  #bound(set: CFunction, key: Buffer): void {
    this.#bounds.push(key);
    set(this.#options, key, key.length);
  }

  #read(part: CFunction): Buffer {
    return this.#api.bytesAt(part(this.#iterator, this.#length), slotValue(this.#length));
  }
}

// A manifest may name a kept file that the store lacks. Either the store has removed it because nobody needs it, or it
// has never had it, like a replica that was away. Only the first lets the bucket give the file up.

import type { KeptName } from '../../store/index.ts';
import { copiesInUse, type KeptCopy, type KeptList } from '../format/index.ts';
import type { UploadDependencies } from './source.ts';

export class KeptInventory {
  readonly #store: UploadDependencies['store'];
  /** The longest file that the store has had for a range, by the start of that range. */
  readonly #had = new Map<number, KeptName>();
  /** The last result of `neverHad`, which every pull needs. */
  #last: { readonly list: KeptList; readonly copies: readonly KeptCopy[] } | undefined;

  constructor(store: UploadDependencies['store']) {
    this.#store = store;
    this.forgetRemoved();
    store.kept?.whenChanged((added) => added && this.#note(added));
    store.watchLog({
      truncated: (offset) => {
        this.#last = undefined;
        for (const [start, { end }] of this.#had) if (end > offset) this.#had.delete(start);
      },
    });
  }

  /** A longer file of the same range counts too, since a rewrite only leaves records out. */
  hasHad({ end, size, start }: KeptName): boolean {
    const own = this.#had.get(start);
    return own?.end === end && own.size >= size;
  }

  /** Returns the copies in use whose files the store has never had. */
  neverHad(list: KeptList): readonly KeptCopy[] {
    if (this.#last?.list !== list)
      this.#last = { list, copies: copiesInUse(list).filter((copy) => !this.hasHad(copy)) };
    return this.#last.copies;
  }

  /** A new writer can't rely on what it has removed as a slave, since its master may have lacked the file too. */
  forgetRemoved(): void {
    this.#had.clear();
    this.#last = undefined;
    for (const file of this.#store.kept?.all ?? []) this.#note(file);
  }

  #note({ end, name, size, start }: KeptName): void {
    const file = { name, start, end, size };
    this.#last = undefined;
    if (!this.hasHad(file)) this.#had.set(start, file);
  }
}

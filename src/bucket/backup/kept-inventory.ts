// A manifest may name a kept file that the store lacks. Either the store has removed it because nobody needs it, or it
// has never had it, like a replica that was away. Only the first lets the bucket give the file up.

import type { KeptName } from '../../store/index.ts';
import type { UploadDependencies } from './source.ts';

export class KeptInventory {
  readonly #store: UploadDependencies['store'];
  /** The longest file that the store has had for a range, by the start of that range. */
  readonly #had = new Map<number, KeptName>();

  constructor(store: UploadDependencies['store']) {
    this.#store = store;
    this.forgetRemoved();
    store.kept?.whenChanged((added) => added && this.#note(added));
    store.watchLog({
      truncated: (offset) => {
        for (const [start, { end }] of this.#had) if (end > offset) this.#had.delete(start);
      },
    });
  }

  /** A longer file of the same range counts too, since a rewrite only leaves records out. */
  hasHad({ end, size, start }: KeptName): boolean {
    const own = this.#had.get(start);
    return own?.end === end && own.size >= size;
  }

  /** A new writer can't rely on what it has removed as a slave, since its master may have lacked the file too. */
  forgetRemoved(): void {
    this.#had.clear();
    for (const file of this.#store.kept?.all ?? []) this.#note(file);
  }

  #note({ end, name, size, start }: KeptName): void {
    const file = { name, start, end, size };
    if (!this.hasHad(file)) this.#had.set(start, file);
  }
}

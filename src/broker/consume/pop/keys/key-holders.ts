// Who has last got a message of each open key. Thousands of keys share a few consumers, so a key has only a number.

import type { Holder } from '../../../state/progress/queue-flow.ts';
import { grown, NO_U16 } from './columns.ts';
import type { OpenKey } from './open-key.ts';

interface Entry {
  readonly holder: Holder;
  readonly id: number;
  keys: number;
}

export class KeyHolders {
  /** The id of each key's entry, or 0. Every entry has a key, so the ids are as small as the keys. */
  #ids = NO_U16;
  readonly #byId: Array<Entry | undefined> = [undefined];
  readonly #byHolder = new Map<Holder, Entry>();
  readonly #freeIds: number[] = [];

  of(key: OpenKey): Holder | undefined {
    return this.#byId[this.#ids[key]!]?.holder;
  }

  set(key: OpenKey, holder: Holder): void {
    if (this.of(key) === holder) return;
    this.remove(key);
    const entry = this.#byHolder.get(holder) ?? this.#add(holder);
    entry.keys++;
    this.#ids[key] = entry.id;
  }

  remove(key: OpenKey): void {
    const entry = this.#byId[this.#ids[key]!];
    this.#ids[key] = 0;
    if (entry === undefined || --entry.keys > 0) return;
    this.#byId[entry.id] = undefined;
    this.#byHolder.delete(entry.holder);
    this.#freeIds.push(entry.id);
  }

  grow(rows: number): void {
    this.#ids = grown(this.#ids, rows);
  }

  #add(holder: Holder): Entry {
    const entry = { holder, id: this.#freeIds.pop() ?? this.#byId.length, keys: 0 };
    this.#byId[entry.id] = entry;
    this.#byHolder.set(holder, entry);
    return entry;
  }
}

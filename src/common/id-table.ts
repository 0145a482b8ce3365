// Holds open requests by their ids, which keep increasing. A Map would do, but under constant `set` and `delete` it
// keeps replacing its internal hash table. The old tables keep finished requests alive until a full garbage collection.

const SLOTS = 512;

export class IdTable<T extends { readonly id: number }> {
  size = 0;
  readonly #slots = new Array<T | undefined>(SLOTS).fill(undefined);
  /** These entries were still open when a later id needed their slot. */
  readonly #displaced = new Map<number, T>();

  /** The id must not be in the table. */
  add(entry: T): void {
    const slot = entry.id & (SLOTS - 1);
    const older = this.#slots[slot];
    if (older !== undefined) this.#displaced.set(older.id, older);
    this.#slots[slot] = entry;
    this.size++;
  }

  get(id: number): T | undefined {
    const entry = this.#slots[id & (SLOTS - 1)];
    return entry?.id === id ? entry : this.#displaced.get(id);
  }

  delete(id: number): void {
    const slot = id & (SLOTS - 1);
    if (this.#slots[slot]?.id === id) this.#slots[slot] = undefined;
    else if (!this.#displaced.delete(id)) return;
    this.size--;
  }

  /** Returns a copy of the entries, in the order of their ids. */
  values(): T[] {
    const entries = [...this.#displaced.values(), ...this.#slots.filter((entry) => entry !== undefined)];
    return entries.sort((a, b) => a.id - b.id);
  }

  clear(): void {
    this.#slots.fill(undefined);
    this.#displaced.clear();
    this.size = 0;
  }
}

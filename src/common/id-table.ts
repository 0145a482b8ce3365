// Holds open requests by their ids, which keep increasing. A Map would do, but under constant `set` and `delete` it
// keeps replacing its internal hash table. The old tables keep finished requests alive until a full garbage collection.

/** A table grows with its entries, since each of thousands of idle connections has some. Both are powers of two. */
const FIRST_SLOTS = 16;
const MAX_SLOTS = 512;

export class IdTable<T extends { readonly id: number }> {
  size = 0;
  #slots = new Array<T | undefined>(FIRST_SLOTS).fill(undefined);
  /** These entries were still open when a later id needed their slot. */
  readonly #displaced = new Map<number, T>();

  /** The id must not be in the table. */
  add(entry: T): void {
    if (4 * this.size >= this.#slots.length && this.#slots.length < MAX_SLOTS) this.#grow();
    const slot = entry.id & (this.#slots.length - 1);
    const older = this.#slots[slot];
    if (older !== undefined) this.#displaced.set(older.id, older);
    this.#slots[slot] = entry;
    this.size++;
  }

  /** Ids that had slots of their own have them in the larger table too. */
  #grow(): void {
    const slots = new Array<T | undefined>(MAX_SLOTS).fill(undefined);
    for (const entry of this.#slots) if (entry !== undefined) slots[entry.id & (MAX_SLOTS - 1)] = entry;
    this.#slots = slots;
  }

  get(id: number): T | undefined {
    const entry = this.#slots[id & (this.#slots.length - 1)];
    return entry?.id === id ? entry : this.#displaced.get(id);
  }

  delete(id: number): void {
    const slot = id & (this.#slots.length - 1);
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

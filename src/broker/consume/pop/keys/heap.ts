// A binary min-heap from which any item can be removed. An item stores its index in the field `slot`, or -1 while it is
// outside, and must not change its rank while it is inside.

export class Heap<Slot extends string, Item extends Record<Slot, number>> {
  readonly items: Item[] = [];
  readonly #slot: Slot;
  readonly #rankOf: (item: Item) => number;

  constructor(slot: Slot, rankOf: (item: Item) => number) {
    this.#slot = slot;
    this.#rankOf = rankOf;
  }

  get size(): number {
    return this.items.length;
  }

  get first(): Item | undefined {
    return this.items[0];
  }

  add(item: Item): void {
    this.#settle(item, this.items.push(item) - 1);
  }

  /** Does nothing for an item that is outside. */
  remove(item: Item): void {
    const at = item[this.#slot];
    if (at < 0) return;
    const last = this.items.pop()!;
    if (last !== item) this.#settle(last, at);
    (item as Record<Slot, number>)[this.#slot] = -1;
  }

  /** Counts the items whose rank is below a limit, up to `max`. */
  countBelow(limit: number, max: number, at = 0): number {
    if (max <= 0 || at >= this.size || this.#rankOf(this.items[at]!) >= limit) return 0;
    const count = 1 + this.countBelow(limit, max - 1, 2 * at + 1);
    return count + this.countBelow(limit, max - count, 2 * at + 2);
  }

  /** Moves a hole from `start` up or down to where the item belongs. */
  #settle(item: Item, start: number): void {
    const { items } = this;
    const rankOf = this.#rankOf;
    const rank = rankOf(item);
    let at = start;
    for (; at > 0 && rankOf(items[(at - 1) >> 1]!) > rank; at = (at - 1) >> 1) this.#put(items[(at - 1) >> 1]!, at);
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && rankOf(items[child + 1]!) < rankOf(items[child]!)) child++;
      if (rankOf(items[child]!) >= rank) break;
      this.#put(items[child]!, at);
      at = child;
    }
    this.#put(item, at);
  }

  #put(item: Item, at: number): void {
    this.items[at] = item;
    (item as Record<Slot, number>)[this.#slot] = at;
  }
}

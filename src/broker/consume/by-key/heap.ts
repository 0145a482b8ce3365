// A binary min-heap from which any item can be removed. Each item stores its index in the field named by `slot`, or -1
// while it is not in the heap. An item's rank must not change while the item is in the heap. The heap keeps its own
// array of the ranks, because reading them from thousands of items would miss the CPU cache.

export class Heap<Slot extends string, Item extends Record<Slot, number>> {
  readonly items: Item[] = [];
  readonly #ranks: number[] = [];
  readonly #slot: Slot;
  readonly #rankOf: (item: Item) => number;

  constructor(slot: Slot, rankOf: (item: Item) => number) {
    this.#slot = slot;
    this.#rankOf = rankOf;
  }

  get size(): number {
    return this.#ranks.length;
  }

  get first(): Item | undefined {
    return this.items[0];
  }

  /** The lowest rank in the heap, or Infinity if the heap is empty. */
  get firstRank(): number {
    return this.size === 0 ? Number.POSITIVE_INFINITY : this.#ranks[0]!;
  }

  add(item: Item): void {
    const rank = this.#rankOf(item);
    this.items.push(item);
    this.#ranks.push(rank);
    this.#settle(item, rank, this.size - 1);
  }

  /** Removes an item. Does nothing if the item is not in the heap. */
  remove(item: Item): void {
    const at = item[this.#slot];
    if (at < 0) return;
    const last = this.items.pop()!;
    const rank = this.#ranks.pop()!;
    if (last !== item) this.#settle(last, rank, at);
    (item as Record<Slot, number>)[this.#slot] = -1;
  }

  /** Counts the items whose rank is below a limit, up to `max`. */
  countBelow(limit: number, max: number, at = 0): number {
    if (max <= 0 || at >= this.size || this.#ranks[at]! >= limit) return 0;
    const count = 1 + this.countBelow(limit, max - 1, 2 * at + 1);
    return count + this.countBelow(limit, max - count, 2 * at + 2);
  }

  /** Sifts an item up or down from the index `start` until the heap is in order again. */
  #settle(item: Item, rank: number, start: number): void {
    const { items } = this;
    const ranks = this.#ranks;
    let at = start;
    for (let parent = (at - 1) >> 1; at > 0 && ranks[parent]! > rank; parent = (at - 1) >> 1) {
      this.#put(items[parent]!, ranks[parent]!, at);
      at = parent;
    }
    for (let child = 2 * at + 1; child < ranks.length; child = 2 * at + 1) {
      if (child + 1 < ranks.length && ranks[child + 1]! < ranks[child]!) child++;
      if (ranks[child]! >= rank) break;
      this.#put(items[child]!, ranks[child]!, at);
      at = child;
    }
    this.#put(item, rank, at);
  }

  #put(item: Item, rank: number, at: number): void {
    this.items[at] = item;
    this.#ranks[at] = rank;
    (item as Record<Slot, number>)[this.#slot] = at;
  }
}

// This first-in, first-out queue avoids the array's `shift`, which may move all remaining elements of a long array.

/** The array is compacted only when more items than this have been taken from its head. */
const MAX_TAKEN = 1024;

export class Fifo<T> {
  #items: Array<T | undefined> = [];
  #head = 0;

  get length(): number {
    return this.#items.length - this.#head;
  }

  push(item: T): void {
    this.#items.push(item);
  }

  /** Returns the oldest item, if there is one. */
  peek(): T | undefined {
    return this.#items[this.#head];
  }

  /** Returns the newest item, if there is one. */
  last(): T | undefined {
    return this.#items.at(-1);
  }

  /** Takes the newest item out. */
  pop(): T | undefined {
    return this.length === 0 ? undefined : this.#items.pop();
  }

  /** Takes the oldest item out. */
  shift(): T | undefined {
    if (this.length === 0) return undefined;
    const item = this.#items[this.#head];
    this.#items[this.#head++] = undefined;
    if (this.#head === this.#items.length) {
      this.#items = [];
      this.#head = 0;
    } else if (this.#head > MAX_TAKEN && 2 * this.#head > this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** Takes all items out, the oldest first. */
  drain(): T[] {
    const all = this.#items.slice(this.#head) as T[];
    this.#items = [];
    this.#head = 0;
    return all;
  }
}

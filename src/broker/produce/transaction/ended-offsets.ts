// The set of half messages that have ended, by queue offset. Between two checks there may be a million of them. A Map
// of that size blocks the event loop whenever it grows, so this uses one byte per offset, in blocks.

const BLOCK = 8192;

interface Block {
  readonly bytes: Uint8Array;
  /** The number of bytes that are not 0. */
  count: number;
}

/**
 * The byte of an offset is 0 while its transaction is open. RECORD means that the end was read from a stored record,
 * and HERE that the producer has ended it since this broker started.
 */
const RECORD = 1;
const HERE = 2;

/** For each offset, the set also remembers whether its transaction has ended since the start (`here`). */
export class EndedOffsets {
  readonly #blocks = new Map<number, Block>();
  #last: Block | undefined;
  #lastNumber = -1;
  size = 0;

  has(offset: number): boolean {
    return this.#at(offset) !== 0;
  }

  /** Returns whether the transaction has ended since startup. */
  endedHere(offset: number): boolean {
    return this.#at(offset) === HERE;
  }

  set(offset: number, here: boolean): void {
    const number = Math.floor(offset / BLOCK);
    let block = this.#block(number);
    if (block === undefined) {
      block = { bytes: new Uint8Array(BLOCK), count: 0 };
      this.#blocks.set(number, block);
      this.#last = block;
      this.#lastNumber = number;
    }
    const at = offset - number * BLOCK;
    if (block.bytes[at] === 0) {
      block.count++;
      this.size++;
    }
    block.bytes[at] = here ? HERE : RECORD;
  }

  /** Returns false if the offset was not in the set. */
  delete(offset: number): boolean {
    const number = Math.floor(offset / BLOCK);
    const block = this.#block(number);
    const at = offset - number * BLOCK;
    if (block === undefined || block.bytes[at] === 0) return false;
    block.bytes[at] = 0;
    this.size--;
    if (--block.count > 0) return true;
    this.#blocks.delete(number);
    if (this.#last === block) this.#forgetLast();
    return true;
  }

  /** Yields all offsets, or those in [from, to). Deleting during the iteration is allowed. */
  *keys(from = 0, to: number = Infinity): Generator<number> {
    for (const [number, { bytes }] of this.#blocks) {
      const base = number * BLOCK;
      const end = Math.min(BLOCK, to - base);
      for (let at = Math.max(0, from - base); at < end; at++) if (bytes[at] !== 0) yield base + at;
    }
  }

  #at(offset: number): number {
    const number = Math.floor(offset / BLOCK);
    return this.#block(number)?.bytes[offset - number * BLOCK] ?? 0;
  }

  #block(number: number): Block | undefined {
    if (number === this.#lastNumber) return this.#last;
    const block = this.#blocks.get(number);
    if (block !== undefined) {
      this.#last = block;
      this.#lastNumber = number;
    }
    return block;
  }

  #forgetLast(): void {
    this.#last = undefined;
    this.#lastNumber = -1;
  }
}

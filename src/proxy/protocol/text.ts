// Handles texts as ranges of bytes. Most go from a request into a record, or back, and are never needed as strings.

import { sameBytes } from '../../common/index.ts';

/** The UTF-8 text `bytes[start, end)`. */
export class Text {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
  /** True if it is known to be printable ASCII. */
  readonly isPlain: boolean;

  constructor(bytes: Buffer, start: number, end: number, isPlain = false) {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
    this.isPlain = isPlain;
  }

  static of(text: string): Text {
    const bytes = Buffer.from(text);
    return new Text(bytes, 0, bytes.length);
  }

  /** The length in bytes. */
  get length(): number {
    return this.end - this.start;
  }

  toString(): string {
    return this.bytes.toString(this.isPlain ? 'latin1' : 'utf8', this.start, this.end);
  }
}

export const NO_TEXT: Text = new Text(Buffer.alloc(0), 0, 0, true);

const SLOT_BITS = 10;
const MAX_KEPT_LENGTH = 128;

/**
 * Caches the decoded form of short byte strings that come again and again, such as names and hosts. The cache has a
 * fixed size.
 */
export class Repeated<T> {
  readonly #make: (bytes: Buffer) => T;
  readonly #slots = new Array<{ bytes: Uint8Array; value: T } | undefined>(1 << SLOT_BITS).fill(undefined);

  /** `make` must not keep the bytes. */
  constructor(make: (bytes: Buffer) => T) {
    this.#make = make;
  }

  of(bytes: Buffer, start: number, end: number): T {
    let hash = 0;
    for (let at = start; at < end; at++) hash = ((hash << 5) - hash + bytes[at]!) | 0;
    const slot = Math.imul(hash, 0x9e3779b1) >>> (32 - SLOT_BITS);
    const known = this.#slots[slot];
    if (known?.bytes.length === end - start && sameBytes(known.bytes, 0, bytes, start, end - start)) return known.value;
    return this.#add(slot, bytes.subarray(start, end));
  }

  #add(slot: number, bytes: Buffer): T {
    const value = this.#make(bytes);
    if (bytes.length <= MAX_KEPT_LENGTH) this.#slots[slot] = { bytes: new Uint8Array(bytes), value };
    return value;
  }
}

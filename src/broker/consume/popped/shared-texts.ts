// The texts of one table of jobs. The jobs of an outage mostly have the same error, which is then held once.

import { ownText } from '../../../common/index.ts';

/** What a text takes beside its characters: the head of its string, its counter, and its entry in the map. */
const TEXT_BYTES = 120;
/** A Map throws beyond twice this size. Further texts are neither shared nor counted. */
const MAX_TEXTS = 2 ** 23;

export class SharedTexts {
  /** The memory that the texts take. */
  bytes = 0;
  #entries: Map<string, { readonly text: string; uses: number }> | undefined;

  has(text: string): boolean {
    return this.#entries?.has(text) === true;
  }

  /** Returns the shared copy of a text, which the caller must keep in its place and later pass to `release`. */
  hold(given: string): string {
    this.#entries ??= new Map();
    const known = this.#entries.get(given);
    if (known !== undefined) {
      known.uses++;
      return known.text;
    }
    const text = ownText(given);
    if (this.#entries.size >= MAX_TEXTS) return text;
    this.#entries.set(text, { text, uses: 1 });
    this.bytes += bytesOf(text);
    return text;
  }

  release(text: string): void {
    const known = this.#entries?.get(text);
    if (known === undefined || --known.uses > 0) return;
    this.#entries!.delete(text);
    this.bytes -= bytesOf(text);
  }
}

/** V8 stores a string with one byte for each character if it can, and otherwise with two. */
function bytesOf(text: string): number {
  return TEXT_BYTES + (/[\u0100-\uffff]/.test(text) ? 2 : 1) * text.length;
}

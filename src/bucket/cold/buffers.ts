// Memory that the cold tier reuses. Node frees a large buffer only at a full garbage collection, and starts such a
// collection only after 64 MB of buffers have piled up. New buffers for each GET would therefore double the tier's
// memory.

import { BLOCK_BYTES, objectBytes } from '../format/index.ts';

const MIB = 1024 * 1024;
/** This is enough for two windows and the indexer. */
const MAX_SPARE_BUFFERS = 3;
export const PAGE_BYTES: number = 32 * 1024;
/** These pages hold one window. */
const MAX_SPARE_PAGES = (8 * MIB) / PAGE_BYTES;

/** The buffers that GETs read into. */
export class FetchBuffers {
  /** The references are weak, so that an idle broker gives the memory back. */
  #spare: Array<WeakRef<Uint8Array>> = [];

  /**
   * Calls `use` with a buffer that has room for this many bytes, rounded out to whole blocks with their checksums. If
   * `use` fails, the buffer is not used again, because a GET that timed out may still write to it.
   */
  async lend<T>(bytes: number, use: (buffer: Uint8Array) => Promise<T>): Promise<T> {
    const length = Math.ceil(objectBytes(bytes + 2 * BLOCK_BYTES) / MIB) * MIB;
    const at = this.#spare.findIndex((spare) => (spare.deref()?.length ?? 0) >= length);
    const buffer = at < 0 ? Buffer.allocUnsafeSlow(length) : this.#spare.splice(at, 1)[0]!.deref()!;
    const result = await use(buffer);
    this.#spare = [new WeakRef(buffer), ...this.#spare].slice(0, MAX_SPARE_BUFFERS);
    return result;
  }
}

/** The pages in which the cache keeps records. They all have one size, so any free page fits any need. */
export class Pages {
  readonly #spare: Uint8Array[] = [];

  /**
   * Returns pages for this many bytes. The last page is just long enough for the remainder, and is never reused.
   */
  take(bytes: number): Uint8Array[] {
    const length = Math.floor(bytes / PAGE_BYTES);
    const whole = Array.from({ length }, () => this.#spare.pop() ?? new Uint8Array(PAGE_BYTES));
    return [...whole, new Uint8Array(bytes % PAGE_BYTES)];
  }

  giveBack(pages: readonly Uint8Array[]): void {
    for (const page of pages) {
      if (page.length === PAGE_BYTES && this.#spare.length < MAX_SPARE_PAGES) this.#spare.push(page);
    }
  }
}

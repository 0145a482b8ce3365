// Compares the bytes that a master sends with those that this slave has at the same place, record by record.

import { BLANK_BYTES } from '../../../message/index.ts';
import { type LocalLog, readLog } from './local-log.ts';

type Store = LocalLog & { readonly config: { readonly mappedFileSizeCommitLog: number } };

export class LogComparer {
  /** The start of the first record that is compared. */
  readonly from: number;
  /** The end of the records that are equal. */
  agreed: number;
  readonly #store: Store;
  /** The end of the record at `agreed`; equal to `agreed` while its size is not read. */
  #recordEnd: number;

  constructor(store: Store, from: number) {
    this.#store = store;
    this.from = from;
    this.agreed = from;
    this.#recordEnd = from;
  }

  /**
   * Compares the master's next bytes, which must not go past the end of this log. Returns false if the record at
   * `agreed` differs.
   * @throws GantryError IO, REMOVED.
   */
  async matches(offset: number, theirs: Uint8Array): Promise<boolean> {
    const end = offset + theirs.length;
    if (end <= this.from) return true;
    const start = this.#recordEnd === this.agreed ? this.agreed : offset;
    // A record's size field may extend past the master's piece, so read 4 more bytes.
    const ours = await this.#read(start, end + 4);
    for (let at = Math.max(offset, this.from); at < end; at = this.#recordEnd) {
      if (this.#recordEnd === this.agreed) {
        const size = ours.readInt32BE(this.agreed - start);
        if (size < BLANK_BYTES) return false;
        this.#recordEnd += size;
      }
      // Only a filler reaches the end of a file. Java leaves arbitrary bytes after a filler's head, so only the head is
      // compared.
      const isFiller = this.#recordEnd % this.#store.config.mappedFileSizeCommitLog === 0;
      const to = Math.min(end, isFiller ? this.agreed + BLANK_BYTES : this.#recordEnd);
      if (to > at && ours.compare(theirs, at - offset, to - offset, at - start, to - start) !== 0) return false;
      if (this.#recordEnd <= end) this.agreed = this.#recordEnd;
    }
    return true;
  }

  /**
   * Bytes past the end of the log read as zeros. Bytes that fail their checksum are compared as they are, or else
   * damage near the end of this log would keep the slave from following a master that cannot repair it.
   */
  async #read(start: number, end: number): Promise<Buffer> {
    const bytes = Buffer.alloc(end - start);
    await readLog(this.#store, start, bytes, { takesDamage: () => true });
    return bytes;
  }
}

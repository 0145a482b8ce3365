// Holds the bytes that were read from a socket and wait for the connection's next turn.

import type { ConnectionHub } from './connection-hub.ts';

export class InputBacklog {
  /** The bytes that wait are those from `at` on. It is undefined if there are none. */
  bytes: Buffer | undefined;
  at = 0;
  readonly #hub: ConnectionHub;
  /** The buffer that holds the bytes, if it came from the pool. */
  #slab: Buffer | undefined;

  constructor(hub: ConnectionHub) {
    this.#hub = hub;
  }

  /** Returns whether `buffer` will be overwritten by later input. */
  isReused(buffer: Buffer): boolean {
    return buffer.buffer === this.#hub.chunk.buffer || buffer.buffer === this.#slab?.buffer;
  }

  /**
   * Keeps the bytes `buffer[start, end)`. They are copied only if they are in the read buffer that all sockets share.
   */
  keep(buffer: Buffer, start: number, end: number): void {
    if (buffer.buffer !== this.#hub.chunk.buffer) {
      this.bytes = buffer;
      this.at = start;
      return;
    }
    this.#slab = this.#hub.slabs.take(end - start);
    buffer.copy(this.#slab, 0, start, end);
    this.bytes = this.#slab.subarray(0, end - start);
    this.at = 0;
  }

  /** Adds bytes after those that are already waiting. */
  append(more: Buffer): void {
    this.bytes = Buffer.concat([this.bytes!.subarray(this.at), more]);
    this.at = 0;
    this.recycle();
  }

  /** Returns the buffer to the pool. Nothing may read the earlier bytes any more. */
  recycle(): void {
    if (this.#slab !== undefined) this.#hub.slabs.give(this.#slab);
    this.#slab = undefined;
  }
}

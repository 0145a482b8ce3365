// Buffers for work that needs the same large ones again and again. Node frees a large buffer only at a full garbage
// collection, and starts one only after 64 MB of them have piled up. New buffers for each use would therefore double
// the memory of that work.

export class SpareBuffers {
  /** The references are weak, so that an idle broker gives the memory back. */
  readonly #buffers = new Map<string, WeakRef<ArrayBuffer>>();

  /** Returns bytes with any content. They may be used until the next call for the same purpose. */
  of(purpose: string, length: number): Buffer {
    let buffer = this.#buffers.get(purpose)?.deref();
    if (buffer === undefined || buffer.byteLength < length) {
      // The next use may need a little more.
      buffer = new ArrayBuffer(length + (length >> 3));
      this.#buffers.set(purpose, new WeakRef(buffer));
    }
    return Buffer.from(buffer, 0, length);
  }
}

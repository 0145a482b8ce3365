// One buffer for work that needs a large one again and again. Node frees large buffers late, so a new one for each use
// would double the memory of that work.

const STEP_BYTES = 64 * 1024;

export class SpareBuffer {
  /** The reference is weak, so that an idle broker gives the memory back. */
  #buffer: WeakRef<ArrayBuffer> | undefined;

  /** Returns bytes with any content. They may be used until the next call. */
  of(length: number): Uint8Array {
    let buffer = this.#buffer?.deref();
    if (buffer === undefined || buffer.byteLength < length) {
      buffer = new ArrayBuffer(Math.ceil(length / STEP_BYTES) * STEP_BYTES);
      this.#buffer = new WeakRef(buffer);
    }
    return Buffer.from(buffer, 0, length);
  }
}

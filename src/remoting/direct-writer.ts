// Writes to a socket's descriptor without Node's stream. For each write the stream makes a request object with a native
// part and calls back in a later tick, which costs more than storing a short message.
//
// Node does not document the descriptor of a socket, so this is only a shortcut. Whatever it does not write goes
// through the stream, which also waits for a full socket and reports errors.

import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';

/** These runtimes imitate Node's sockets, but not its handles. */
export const IMITATES_NODE: boolean = 'bun' in process.versions || 'deno' in process.versions;

/** A socket, with the member that Node doesn't document. The handle is null once the socket is destroyed. */
interface HandleOwner {
  _handle?: { readonly fd?: unknown } | null;
}

export class DirectWriter {
  /** The socket's own count of written bytes lacks these. */
  bytesWritten = 0;
  readonly #socket: Socket & HandleOwner;

  /** Returns undefined unless `socket` is a plain TCP socket with a descriptor. On Windows no socket has one. */
  static of(socket: Socket): DirectWriter | undefined {
    if (IMITATES_NODE) return undefined;
    const handle = (socket as HandleOwner)._handle;
    // The handle of a TLS socket exposes the underlying TCP descriptor. Bytes written there would not be encrypted.
    const isPlain = !('encrypted' in socket) && handle?.constructor.name === 'TCP';
    return isPlain && isDescriptor(handle.fd) ? new DirectWriter(socket) : undefined;
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
  }

  /**
   * Writes as much of `bytes[0, length)` as the system accepts immediately, and returns the number of bytes written. It
   * never blocks and never throws. The stream must hold no unwritten bytes, or the new bytes would overtake those.
   */
  write(bytes: Uint8Array, length: number): number {
    // The descriptor is looked up on every call, because after a close its number may belong to any other file.
    const fd = this.#socket._handle?.fd;
    if (!isDescriptor(fd) || this.#socket.writableEnded) return 0;
    try {
      const written = writeSync(fd, bytes, 0, length);
      this.bytesWritten += written;
      return written;
    } catch {
      // The socket is full or broken. The stream's own write finds out which.
      return 0;
    }
  }
}

function isDescriptor(fd: unknown): fd is number {
  return typeof fd === 'number' && fd >= 0;
}

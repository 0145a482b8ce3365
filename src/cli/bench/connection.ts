// One connection of the load generator. It hands out whole frames, and allocates nothing for a read.

import type { Socket } from 'node:net';
import { errorText, GantryError } from '../../common/index.ts';
import { dial, splitAddress, type TlsDialer } from '../../remoting/index.ts';

/** Gets the frames of one connection. */
export interface FrameHandler {
  /**
   * The header runs from `headerStart` to `headerEnd`, and the body follows it. Both are valid only during the call.
   */
  frame(bytes: Buffer, headerStart: number, headerEnd: number, end: number): void;
  /** Is called after the last frame of a read, which is the time to send again. */
  chunk(): void;
  /** Is called once if the connection fails, or if one of the other two methods throws. */
  closed(error: Error): void;
}

const PAUSE_MS = 1;
const MAX_FRAME_BYTES = 64 << 20;
const READ_BYTES = 256 << 10;
/** All connections read into this buffer, except one that has kept an incomplete frame from its last read. */
const scratch = Buffer.allocUnsafeSlow(READ_BYTES);

export class Connection {
  readonly #address: string;
  readonly #socket: Socket;
  readonly #handler: FrameHandler;
  readonly #pauseBelow: number;
  /** Holds the first `#kept` bytes of an incomplete frame. The next read continues after them. */
  #partial = Buffer.alloc(0);
  #kept = 0;
  #ended = false;

  /**
   * After a read that returns fewer than `pauseBelow` frames, reading pauses for a millisecond. Without the pause, a
   * broker that writes its responses one by one would wake the generator for each of them. On a shared machine, that
   * takes CPU time away from the broker.
   */
  constructor(address: string, handler: FrameHandler, pauseBelow: number, connected: () => void, tls?: TlsDialer) {
    this.#address = address;
    this.#handler = handler;
    this.#pauseBelow = pauseBelow;
    const onread = {
      buffer: () => (this.#kept === 0 ? scratch : this.#partial.subarray(this.#kept)),
      callback: (count: number) => this.#read(count),
    };
    this.#socket = dial({ ...splitAddress(address), noDelay: true, onread }, tls, connected);
    this.#socket.on('error', (error) => this.#fail(error));
    this.#socket.once('close', () => this.#fail('the broker closed it'));
  }

  /** Whether the socket no longer needs any of the bytes that were given to `write`. */
  get isFlushed(): boolean {
    return this.#socket.writableLength === 0;
  }

  /** The bytes must not change until the socket has sent them. */
  write(bytes: Buffer): void {
    this.#socket.write(bytes);
  }

  end(): void {
    this.#ended = true;
    this.#socket.destroy();
  }

  #fail(cause: unknown): void {
    if (this.#ended) return;
    this.end();
    const text = `the connection to ${this.#address} failed: ${errorText(cause)}`;
    this.#handler.closed(new GantryError('REMOTING_CLOSED', text, { cause }));
  }

  /** Returns false to pause reading. */
  #read(count: number): boolean {
    try {
      const frames = this.#split(this.#kept === 0 ? scratch : this.#partial, this.#kept + count);
      if (frames === 0) return true;
      this.#handler.chunk();
      if (frames >= this.#pauseBelow) return true;
      setTimeout(() => this.#socket.resume(), PAUSE_MS);
    } catch (error) {
      this.#fail(error);
    }
    return false;
  }

  /** Hands out the whole frames among the first `filled` bytes, keeps the rest, and returns the number of frames. */
  #split(bytes: Buffer, filled: number): number {
    let at = 0;
    let frames = 0;
    let needed = 8;
    while (filled - at >= 8) {
      const size = 4 + bytes.readInt32BE(at);
      // The top byte of the header's length is 0 for JSON, so any other encoding is refused here too.
      const headerBytes = bytes.readUInt32BE(at + 4);
      if (size > MAX_FRAME_BYTES || 8 + headerBytes > size) {
        throw new Error('the answer is no frame with a JSON header');
      }
      if (at + size > filled) {
        needed = size;
        break;
      }
      this.#handler.frame(bytes, at + 8, at + 8 + headerBytes, at + size);
      at += size;
      frames++;
    }
    this.#kept = filled - at;
    if (this.#kept > 0) {
      if (this.#partial.length < needed) this.#partial = Buffer.allocUnsafeSlow(needed + READ_BYTES);
      if (bytes !== this.#partial || at > 0) bytes.copy(this.#partial, 0, at, filled);
    }
    return frames;
  }
}

// Splits a gRPC stream into messages. Each has a prefix of 5 bytes: a flag (1: compressed) and its length.

import { gunzipSync, inflateSync } from 'node:zlib';
import { GrpcStatus, StreamFault } from '../protocol/grpc-status.ts';
import { HEAD_BYTES } from '../protocol/wire-writer.ts';
import { CALL_WINDOW } from './http2-protocol.ts';

/** The values of grpc-encoding that can be read. */
export const ACCEPTED_ENCODINGS = 'gzip,deflate';

export class MessageReader {
  readonly #limit: number;
  readonly #encoding: string | undefined;
  readonly #head = Buffer.alloc(HEAD_BYTES);
  /** The unfinished message without its head. Its bytes are copied here, so that no chunk of the socket is kept. */
  #body: Buffer | undefined;
  /** The bytes of the unfinished message that have arrived, its head included. */
  carried = 0;
  /** The length of the unfinished message with its head, or 0 if that is not known yet. */
  expected = 0;

  /** `encoding` is the value of the header grpc-encoding. */
  constructor(limit: number, encoding: string | undefined) {
    this.#limit = limit;
    this.#encoding = encoding;
  }

  /** Takes bytes, and hands over each message that is whole. @throws StreamFault */
  read(chunk: Buffer, take: (message: Buffer) => void): void {
    for (let at = 0; at < chunk.length;) {
      while (this.carried < HEAD_BYTES && at < chunk.length) this.#head[this.carried++] = chunk[at++]!;
      if (this.carried < HEAD_BYTES) return;
      this.expected ||= HEAD_BYTES + this.#length();
      const part = chunk.subarray(at, at + this.expected - this.carried);
      at += part.length;
      const message = HEAD_BYTES + part.length === this.expected ? part : this.#append(part);
      if (message === undefined) return;
      this.#body = undefined;
      this.carried = 0;
      this.expected = 0;
      take(this.#head[0] === 1 ? this.#inflate(message) : message);
    }
  }

  #length(): number {
    const head = this.#head;
    if (head[0]! > 1) throw new StreamFault(GrpcStatus.INTERNAL, `gRPC frame header malformed: flag ${head[0]}`);
    const length = head.readUInt32BE(1);
    if (length > this.#limit) {
      const text = `gRPC message exceeds maximum size ${this.#limit}: ${length}`;
      throw new StreamFault(GrpcStatus.RESOURCE_EXHAUSTED, text);
    }
    return length;
  }

  /**
   * Returns the message if it is whole now. A long message gets its full buffer only when it exceeds the first
   * flow-control window. The client may send that much only once the memory budget has room for the message.
   */
  #append(part: Buffer): Buffer | undefined {
    const filled = this.carried - HEAD_BYTES;
    const length = this.expected - HEAD_BYTES;
    this.#body ??= Buffer.allocUnsafe(Math.min(length, CALL_WINDOW));
    if (filled + part.length > this.#body.length) {
      const whole = Buffer.allocUnsafe(length);
      this.#body.copy(whole, 0, 0, filled);
      this.#body = whole;
    }
    this.#body.set(part, filled);
    this.carried += part.length;
    return this.carried === this.expected ? this.#body : undefined;
  }

  #inflate(message: Buffer): Buffer {
    const options = { maxOutputLength: this.#limit };
    try {
      if (this.#encoding === 'gzip') return gunzipSync(message, options);
      if (this.#encoding === 'deflate') return inflateSync(message, options);
    } catch (error) {
      const isTooLong = (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE';
      if (!isTooLong) throw new StreamFault(GrpcStatus.INTERNAL, 'the compressed message cannot be read');
      throw new StreamFault(GrpcStatus.RESOURCE_EXHAUSTED, `gRPC message exceeds maximum size ${this.#limit}`);
    }
    throw new StreamFault(GrpcStatus.UNIMPLEMENTED, `Can't find decompressor for ${this.#encoding ?? 'no encoding'}`);
  }
}

/** Returns whether `bytes[start, end)` is one whole message that is not compressed, with its head. */
export function isOneMessage(bytes: Buffer, start: number, end: number, limit: number): boolean {
  const length = end - start - HEAD_BYTES;
  return length >= 0 && length <= limit && bytes[start] === 0 && bytes.readUInt32BE(start + 1) === length;
}

/** Returns a copy of a message with its 5-byte prefix added. */
export function framed(message: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  bytes[0] = 0;
  bytes.writeUInt32BE(message.length, 1);
  bytes.set(message, HEAD_BYTES);
  return bytes;
}

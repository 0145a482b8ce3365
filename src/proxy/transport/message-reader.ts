// Splits a gRPC stream into messages. Each has a prefix of 5 bytes: a flag (1: compressed) and its length.

import { gunzipSync, inflateSync } from 'node:zlib';
import { GrpcStatus } from './grpc-status.ts';

export const HEAD_BYTES = 5;

/** Why a stream cannot be read on. */
export class StreamFault extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export class MessageReader {
  readonly #limit: number;
  readonly #encoding: string | undefined;
  #chunks: Buffer[] = [];
  #bytes = 0;
  /** Bytes of the message that is coming in, its head included; 0: not known yet. */
  #needed = 0;

  /** `encoding`: what the header grpc-encoding says. */
  constructor(limit: number, encoding: string | undefined) {
    this.#limit = limit;
    this.#encoding = encoding;
  }

  /** Buffered bytes of an incomplete message. */
  get carried(): number {
    return this.#bytes;
  }

  /** Takes bytes, and hands over each message that is whole. @throws StreamFault */
  read(chunk: Buffer, take: (message: Buffer) => void): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    while (this.#bytes >= HEAD_BYTES) {
      if (this.#needed === 0) this.#needed = HEAD_BYTES + this.#length();
      if (this.#bytes < this.#needed) return;
      const bytes = this.#joined();
      const message = bytes.subarray(HEAD_BYTES, this.#needed);
      const rest = bytes.subarray(this.#needed);
      const isCompressed = bytes[0] === 1;
      this.#chunks = rest.length === 0 ? [] : [rest];
      this.#bytes = rest.length;
      this.#needed = 0;
      take(isCompressed ? this.#inflate(message) : message);
    }
  }

  #length(): number {
    if (this.#chunks[0]!.length < HEAD_BYTES) this.#joined();
    const head = this.#chunks[0]!;
    if (head[0]! > 1) throw new StreamFault(GrpcStatus.INTERNAL, `gRPC frame header malformed: flag ${head[0]}`);
    const length = head.readUInt32BE(1);
    if (length > this.#limit) {
      const text = `gRPC message exceeds maximum size ${this.#limit}: ${length}`;
      throw new StreamFault(GrpcStatus.RESOURCE_EXHAUSTED, text);
    }
    return length;
  }

  #joined(): Buffer {
    if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks, this.#bytes)];
    return this.#chunks[0]!;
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

/** Whether `bytes[start, end)` is one whole message that is not compressed, with its head. */
export function isOneMessage(bytes: Buffer, start: number, end: number, limit: number): boolean {
  const length = end - start - HEAD_BYTES;
  return length >= 0 && length <= limit && bytes[start] === 0 && bytes.readUInt32BE(start + 1) === length;
}

/** A message with its head. */
export function framed(message: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  bytes[0] = 0;
  bytes.writeUInt32BE(message.length, 1);
  bytes.set(message, HEAD_BYTES);
  return bytes;
}

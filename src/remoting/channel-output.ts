// Collects a connection's output. The frames of a loop turn share one buffer and one write. Large ones are not copied.

import type { Socket } from 'node:net';
import { assert } from '../common/index.ts';
import type { AnswerBody } from './answer-memory.ts';
import type { ConnectionHub } from './connection-hub.ts';
import { DirectWriter } from './direct-writer.ts';
import { FrameWriter } from './frame-writer.ts';
import type { ChannelMeter } from './types.ts';

/** Longer bodies and frames are handed to the socket as they are instead of being copied into the turn's buffer. */
export const COPY_LIMIT: number = 32 * 1024;
/**
 * The first output of a turn is not copied if it has at least this many bytes and is in a pooled buffer. Usually no
 * further output follows it in that turn, so a copy would save no write.
 */
const OWN_PIECE_BYTES = 4 * 1024;
/**
 * Above this size the output buffer is queued and a new one is begun, because growing it would copy its bytes again.
 */
const SEAL_BYTES = 256 * 1024;

export class ChannelOutput {
  /** The number of bytes that the socket has been given and the peer has not taken. */
  unsent = 0;
  meter: ChannelMeter | undefined;
  readonly #hub: ConnectionHub;
  readonly #socket: Socket;
  readonly #direct: DirectWriter | undefined;
  readonly #onTaken: () => void;
  readonly #writer: FrameWriter;
  /** The finished buffers of this turn's output, in order. They are sent before what the writer holds now. */
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #slabs: Buffer[] = [];
  /** The pieces that other connections may send too, and the bytes of them that the budget doesn't count again. */
  #bodies: AnswerBody[] | undefined;
  #sharedBytes = 0;
  /** The bytes of answers that wait for the disk. `Channel.reserveOutput` counts them. */
  #reserved = 0;
  /** The bytes that Node's stream and libuv held at the last call of `isStalled`. */
  #queueSize = 0;
  /** When the peer last read something, or had nothing to read. */
  #progressAt = 0;

  /** Calls `onTaken` whenever the peer's side has taken bytes. */
  constructor(hub: ConnectionHub, socket: Socket, onTaken: () => void) {
    this.#hub = hub;
    this.#socket = socket;
    this.#direct = DirectWriter.of(socket);
    this.#onTaken = onTaken;
    this.#writer = new FrameWriter(hub.slabs);
  }

  /** The number of bytes that have left without the socket's stream. */
  get directBytes(): number {
    return this.#direct?.bytesWritten ?? 0;
  }

  /** The number of bytes that the peer has not taken yet, wherever they wait. */
  get unsentBytes(): number {
    return this.unsent + this.#piecesBytes + this.#writer.length;
  }

  /**
   * Whether so much output waits that the peer should get no more for now. Answers that still wait for the disk are not
   * held up by the peer. So they are included only while the output of all connections together is over the memory
   * budget.
   */
  get isBackedUp(): boolean {
    const { unsentBytes } = this;
    const { budget, limits } = this.#hub;
    if (unsentBytes > limits.unsentLimit) return true;
    return budget !== undefined && unsentBytes + this.#reserved > budget.unsent.share(Number.POSITIVE_INFINITY);
  }

  /** Whether a peer that was backed up has caught up. */
  get hasDrained(): boolean {
    const { drainedLimit, unsentLimit } = this.#hub.limits;
    return this.unsent <= (drainedLimit ?? unsentLimit / 2) && !this.isBackedUp;
  }

  /** Whether the socket sends long pieces from where they lie. */
  get sharesBodies(): boolean {
    return !('encrypted' in this.#socket);
  }

  /** Changes whenever the peer takes bytes. */
  get mark(): number {
    return this.#socket.bytesWritten + this.#socket.writableLength + queuedInKernel(this.#socket);
  }

  reserve(bytes: number): void {
    this.#reserved += bytes;
    this.#count(bytes);
  }

  /** Returns the writer of this turn. Callers must write whole frames. */
  get writer(): FrameWriter {
    const writer = this.#writer;
    if (writer.length > SEAL_BYTES && !writer.isOpen) this.#seal();
    return writer;
  }

  /** Ends the writer's frame with this body. */
  endFrame(body: Uint8Array | null | undefined): void {
    const writer = this.#writer;
    if (body && body.length > COPY_LIMIT) {
      writer.endFrame(body.length);
      this.#piece(body);
      return;
    }
    if (body) writer.body(body);
    writer.endFrame();
  }

  /** Appends whole frames. If they are in a pooled `slab`, that buffer returns to the pool after use. */
  send(bytes: Uint8Array, slab: Buffer | undefined): void {
    assert(!this.#writer.isOpen, 'bytes are sent in the middle of a frame', this.#hub.failStop);
    const isFirst = this.#pieces.length === 0 && this.#writer.length === 0;
    if (bytes.length > COPY_LIMIT || (isFirst && slab !== undefined && bytes.length >= OWN_PIECE_BYTES)) {
      this.#piece(bytes);
      if (slab !== undefined) this.#slabs.push(slab);
      return;
    }
    this.writer.body(bytes);
    if (slab !== undefined) this.#hub.slabs.give(slab);
  }

  /** Appends the body of the frame that was begun last. */
  sendBody(body: AnswerBody): void {
    body.retain();
    this.#bodies ??= [];
    this.#bodies.push(body);
    this.#piece(body.bytes);
    if (!this.sharesBodies) return;
    this.#sharedBytes += body.bytes.length;
    this.#count(-body.bytes.length);
  }

  /** Appends the frames in `frames`, and empties that writer. */
  sendAll(frames: FrameWriter): void {
    if (this.#writer.length === 0) this.#writer.takeFrom(frames);
    else {
      const { bytes, slab } = frames.take();
      this.send(bytes, slab);
    }
  }

  /**
   * Writes the turn's output, or drops it if `isWanted` is false because the connection has gone. Returns whether
   * anything was written.
   */
  flush(isWanted: boolean): boolean {
    assert(!this.#writer.isOpen, 'a frame is left unfinished at the end of a turn', this.#hub.failStop);
    if (this.#pieces.length === 0 && this.#writer.length === 0) return false;
    if (isWanted && this.#direct !== undefined && this.unsent === 0 && this.#pieces.length === 0) {
      this.#writeDirectly(this.#direct);
      return true;
    }
    this.#seal();
    const pieces = this.#pieces;
    const slabs = this.#slabs;
    const bytes = this.#piecesBytes;
    const counted = bytes - this.#sharedBytes;
    const bodies = this.#bodies;
    this.#pieces = [];
    this.#slabs = [];
    this.#piecesBytes = 0;
    this.#sharedBytes = 0;
    this.#bodies = undefined;
    if (isWanted) {
      this.meter?.sent(pieces);
      this.#write(pieces, slabs, bytes, counted, bodies);
    } else this.#recycle(slabs, counted, bodies);
    return isWanted;
  }

  /** Discards an unfinished frame. */
  abandon(): void {
    this.#writer.abandon();
  }

  /** Returns whether the peer has read none of the pending output for `stallMs`. */
  isStalled(now: number): boolean {
    const size = this.#socket.writableLength + queuedInKernel(this.#socket);
    if (size !== this.#queueSize) this.#progressAt = now;
    this.#queueSize = size;
    return now - this.#progressAt >= this.#hub.limits.stallMs;
  }

  /** Appends a large buffer after the output written so far. */
  #piece(bytes: Uint8Array): void {
    this.#seal();
    this.#queue(bytes);
  }

  /** Moves what the writer holds to the finished buffers, and leaves the writer empty. */
  #seal(): void {
    if (this.#writer.length === 0) return;
    const { bytes, slab } = this.#writer.take();
    this.#queue(bytes);
    this.#slabs.push(slab);
  }

  #queue(piece: Uint8Array): void {
    this.#pieces.push(piece);
    this.#piecesBytes += piece.length;
    this.#count(piece.length);
  }

  #count(bytes: number): void {
    this.#hub.budget?.unsent.add(bytes);
  }

  /**
   * Writes the writer's buffer straight to the socket's descriptor. The stream gets only what the system did not take.
   */
  #writeDirectly(direct: DirectWriter): void {
    const writer = this.#writer;
    const { length } = writer;
    this.meter?.sent([writer.bytes.subarray(0, length)]);
    const written = direct.write(writer.bytes, length);
    if (written === length) {
      writer.recycle();
      this.#onTaken();
      return;
    }
    const { bytes, slab } = writer.take();
    this.#count(length - written);
    this.#write([bytes.subarray(written)], [slab], length - written);
  }

  #write(pieces: Uint8Array[], slabs: Buffer[], bytes: number, counted = bytes, bodies?: AnswerBody[]): void {
    const socket = this.#socket;
    if (this.unsent === 0) this.#progressAt = this.#hub.now;
    this.unsent += bytes;
    this.#hub.wrote(bytes);
    const last = pieces.length - 1;
    if (last > 0) socket.cork();
    for (let i = 0; i < last; i++) socket.write(pieces[i]!);
    socket.write(pieces[last]!, () => {
      this.#recycle(slabs, counted, bodies);
      this.#onWritten(bytes);
    });
    if (last > 0) socket.uncork();
  }

  /** Called when a write has completed or failed. */
  #onWritten(bytes: number): void {
    this.unsent -= bytes;
    this.#progressAt = this.#hub.now;
    this.#onTaken();
  }

  #recycle(slabs: Buffer[], bytes: number, bodies: AnswerBody[] | undefined): void {
    this.#count(-bytes);
    if (bodies !== undefined) for (const body of bodies) body.release();
    for (const slab of slabs) this.#hub.slabs.give(slab);
  }
}

interface Handle {
  readonly writeQueueSize?: number;
  /** The handle of TLS lies on that of TCP. */
  readonly _parent?: Handle | null;
}

/** The number of bytes that libuv holds because the kernel's buffer is full, or 0 if Node doesn't expose it. */
function queuedInKernel(socket: Socket): number {
  const handle = (socket as { _handle?: Handle | null })._handle;
  return (handle?.writeQueueSize ?? 0) + (handle?._parent?.writeQueueSize ?? 0);
}

// Splits a connection's bytes into frames. Complete frames are passed on without a copy. An incomplete frame gets a
// buffer of its final size, so it is copied only once. Large buffers are pooled to avoid garbage collections, and on a
// server a long frame is read only when the memory budget has room for it.

import type { SlabPool } from '../common/index.ts';
import { GantryError } from '../common/index.ts';
import type { Reservation } from './memory-budget.ts';

/** Gets the frame `buffer[start, end)`, without its length field. If it returns false, the reader stops after it. */
export type FrameSink = (buffer: Buffer, start: number, end: number) => boolean;

/** The size of the length field. It is also the smallest valid length, because every frame has a header word. */
const LENGTH_BYTES = 4;

/** Longer frames need a reservation in the memory budget (memory-budget.ts), and are read into buffers of the pool. */
const LONG_BYTES = 64 * 1024;

export class FrameReader {
  readonly #limit: number;
  readonly #slabs: SlabPool | undefined;
  readonly #reserveFor: ((bytes: number) => Reservation | undefined) | undefined;
  /** The length field of the unfinished frame. */
  readonly #head = Buffer.alloc(LENGTH_BYTES);
  /** Holds the unfinished frame. It is allocated once the frame's size is known and any reservation for it is granted. */
  #carry: Buffer | undefined;
  #carried = 0;
  /** The full size of the unfinished frame; 0 while its length is not complete. */
  #total = 0;

  /** The reservation of the long frame that is being read or handled. */
  #reservation: Reservation | undefined;
  /** The pooled buffer of the frame that the sink is handling. It returns to the pool when the sink is done. */
  #lent: Buffer | undefined;

  /**
   * `limit` is the largest frame in bytes, with its length field. Long frames get their buffers from `slabs`, and
   * their reservations from `reserveFor`.
   */
  constructor(limit: number, slabs?: SlabPool, reserveFor?: (bytes: number) => Reservation | undefined) {
    this.#limit = limit;
    this.#slabs = slabs;
    this.#reserveFor = reserveFor;
  }

  /** Whether the next frame waits for its reservation. Until then `read` takes no bytes. */
  get isWaiting(): boolean {
    return this.#reservation !== undefined && !this.#reservation.isGranted;
  }

  /** The number of bytes of the unfinished frame that have arrived so far. */
  get carried(): number {
    return this.#carried;
  }

  /** The size of the unfinished frame, or 0 if it is not known yet. */
  get expected(): number {
    return this.#total;
  }

  /**
   * Lets the sink keep the frame's buffer. If the buffer is pooled, it is returned, and the sink should give it back to
   * the pool later.
   */
  takeSlab(buffer: Buffer): Buffer | undefined {
    if (this.#lent !== buffer) return undefined;
    this.#lent = undefined;
    return buffer;
  }

  /** Lets the sink keep the frame's reservation, which it must release. */
  takeReservation(): Reservation | undefined {
    // If a frame is half read, the reservation belongs to that frame. The caller is then an earlier request that was held and
    // is handled again, and it must not take the reservation.
    if (this.#carried > 0) return undefined;
    const reservation = this.#reservation;
    this.#reservation = undefined;
    return reservation;
  }

  /** Drops an unfinished frame, because the connection has ended. */
  abandon(): void {
    if (this.#carry !== undefined && this.#carry.length > LONG_BYTES) this.#slabs?.give(this.#carry);
    this.#forget();
    this.takeReservation()?.release();
  }

  /**
   * Hands each frame that is now whole to `sink`, and returns where it stopped. That is `end`, or earlier if the sink
   * returned false or a frame waits for its reservation.
   * @throws GantryError FRAME for an invalid length; the connection is then unusable.
   */
  read(buffer: Buffer, start: number, end: number, sink: FrameSink): number {
    let at = start;
    if (this.#carried > 0) {
      at = this.#complete(buffer, start, end);
      if (this.#total === 0 || this.#carried < this.#total || !this.#handCarried(sink)) return at;
    }
    while (end - at >= LENGTH_BYTES) {
      const total = this.#totalAt(buffer, at);
      if (end - at < total) break;
      const frameStart = at + LENGTH_BYTES;
      at += total;
      if (!sink(buffer, frameStart, at)) return at;
    }
    return at < end ? this.#complete(buffer, at, end) : end;
  }

  #handCarried(sink: FrameSink): boolean {
    const frame = this.#carry!;
    const total = this.#total;
    this.#forget();
    if (total <= LONG_BYTES) return sink(frame, LENGTH_BYTES, total);
    this.#lent = frame;
    this.#reservation?.arrived();
    const goesOn = sink(frame, LENGTH_BYTES, total);
    // The buffer returns to the pool before the reservation is released, so that the next frame that is granted room can
    // reuse it.
    if (this.takeSlab(frame) !== undefined) this.#slabs?.give(frame);
    this.takeReservation()?.release();
    return goesOn;
  }

  #forget(): void {
    this.#carry = undefined;
    this.#carried = 0;
    this.#total = 0;
  }

  /** Adds bytes to the unfinished frame, or begins one. Returns where the remaining input starts. */
  #complete(buffer: Buffer, start: number, end: number): number {
    let at = start;
    if (this.#total === 0) {
      while (this.#carried < LENGTH_BYTES && at < end) this.#head[this.#carried++] = buffer[at++]!;
      if (this.#carried < LENGTH_BYTES) return at;
      this.#total = this.#totalAt(this.#head, 0);
      if (this.#total > LONG_BYTES) this.#reservation = this.#reserveFor?.(this.#total);
    }
    if (this.isWaiting) return at;
    this.#reservation?.progress();
    this.#carry ??= this.#room();
    const more = Math.min(end - at, this.#total - this.#carried);
    buffer.copy(this.#carry, this.#carried, at, at + more);
    this.#carried += more;
    return at + more;
  }

  #room(): Buffer {
    const total = this.#total;
    const room = this.#slabs !== undefined && total > LONG_BYTES ? this.#slabs.take(total) : Buffer.allocUnsafe(total);
    room.set(this.#head);
    return room;
  }

  /** Returns the size of the frame at `at`, with its length field. */
  #totalAt(buffer: Buffer, at: number): number {
    const length = (buffer[at]! << 24) | (buffer[at + 1]! << 16) | (buffer[at + 2]! << 8) | buffer[at + 3]!;
    if (length >= LENGTH_BYTES && length + LENGTH_BYTES <= this.#limit) return length + LENGTH_BYTES;
    if (length >= 0 && length < LENGTH_BYTES) throw new GantryError('FRAME', `a frame of ${length} bytes is too short`);
    const text = buffer.toString('latin1', at, at + LENGTH_BYTES);
    const hint = /^[ -~]+$/.test(text) ? ` (the bytes are "${text}": not a RocketMQ client)` : '';
    throw new GantryError('FRAME', `a frame length of ${length} is outside 4 to ${this.#limit - LENGTH_BYTES}${hint}`);
  }
}

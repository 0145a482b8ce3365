// Times the requests of one connection. Handlers write answers in many ways, so the meter finds them in the bytes that
// go to the socket. An answer is matched to its request by the `opaque`, the number that the client gave to both.

import { type Clock, viewOf } from '../../common/index.ts';
import {
  type ChannelMeter,
  decodeFrame,
  FLAG_RESPONSE,
  type HeaderView,
  MQ_VERSION,
  ResponseCode,
} from '../../remoting/index.ts';
import { ONEWAY, type RequestTimes } from './request-times.ts';

// Most answers are a success without a remark, and their JSON header always has the same form. So such a header is not
// parsed. The code is at a fixed distance from the header's start, and the opaque and the flag at fixed distances from
// its end:
//
//   {"code":0,...,"flag":1,"language":"JAVA","opaque":17,"serializeTypeCurrentRPC":"JSON","version":N}
//           ^ CODE_AT    └─── FLAG_BEFORE_COLON ────┘   └──────────────── TAIL_BYTES ────────────────┘
const CODE_AT = 8 + '{"code":'.length;
const TAIL_BYTES = `,"serializeTypeCurrentRPC":"JSON","version":${MQ_VERSION}}`.length;
const FLAG_BEFORE_COLON = '1,"language":"JAVA","opaque"'.length;
const ZERO = 0x30;
const COLON = 0x3a;

const FIRST_SLOTS = 16;
const MAX_SLOTS = 16_384;

/** Requests with the same code that came in the same millisecond share one such object. */
interface Arrival {
  readonly code: number;
  readonly atMs: number;
  readonly waited: boolean;
}

export class ConnectionMeter implements ChannelMeter {
  readonly #times: RequestTimes;
  readonly #clock: Clock;
  readonly #header: HeaderView;
  /** Holds the open requests by the low bits of their opaque. A request moves to `#others` if its slot is needed. */
  #slots: Array<Arrival | undefined> = new Array(FIRST_SLOTS).fill(undefined);
  #opaques = new Int32Array(FIRST_SLOTS);
  readonly #others = new Map<number, Arrival>();
  #last: Arrival = { code: -1, atMs: 0, waited: false };
  /** Consecutive answers with the same arrival and the same code form a run, which is counted in one step. */
  #run: Arrival = this.#last;
  #runCode = 0;
  #runLength = 0;

  /** `header` is scratch space, which all meters can share. */
  constructor(times: RequestTimes, clock: Clock, header: HeaderView) {
    this.#times = times;
    this.#clock = clock;
    this.#header = header;
  }

  received(code: number, opaque: number, oneway: boolean, atMs: number): void {
    if (oneway) return this.#times.add(code, ONEWAY, false, 0, 1);
    if (this.#slots[opaque & (this.#slots.length - 1)] !== undefined && !this.#makeRoom(opaque)) return;
    if (this.#last.code !== code || this.#last.atMs !== atMs) this.#last = { code, atMs, waited: false };
    const slot = opaque & (this.#slots.length - 1);
    this.#slots[slot] = this.#last;
    this.#opaques[slot] = opaque;
  }

  waits(opaque: number): void {
    const arrival = this.#take(opaque);
    if (arrival !== undefined) this.#others.set(opaque, { code: arrival.code, atMs: arrival.atMs, waited: true });
  }

  sent(pieces: readonly Uint8Array[]): void {
    const now = this.#clock.now();
    let at = 0;
    for (const piece of pieces) {
      const view = viewOf(piece);
      for (; at < piece.length; at += 4 + view.getInt32(at)) {
        const headerEnd = at + 8 + (view.getInt32(at + 4) & 0xff_ffff);
        const opaque = opaqueOfSuccess(piece, at, headerEnd);
        if (opaque >= 0) this.#answered(opaque, ResponseCode.SUCCESS, now);
        else this.#parse(piece, at, headerEnd, now);
      }
      // A long body is a piece of its own, so the next frame may begin beyond the next piece.
      at -= piece.length;
    }
    this.#endRun(now);
  }

  #parse(piece: Uint8Array, at: number, headerEnd: number, now: number): void {
    const header = this.#header;
    decodeFrame(Buffer.from(piece.buffer, piece.byteOffset, piece.length), at + 4, headerEnd, header);
    if ((header.flag & FLAG_RESPONSE) !== 0) this.#answered(header.opaque, header.code, now);
  }

  #answered(opaque: number, code: number, now: number): void {
    const arrival = this.#take(opaque);
    if (arrival === undefined) return;
    if (arrival !== this.#run || code !== this.#runCode) {
      this.#endRun(now);
      this.#run = arrival;
      this.#runCode = code;
    }
    this.#runLength++;
  }

  #endRun(now: number): void {
    const { code, atMs, waited } = this.#run;
    if (this.#runLength > 0) this.#times.add(code, this.#runCode, waited, Math.max(0, now - atMs), this.#runLength);
    this.#runLength = 0;
  }

  #take(opaque: number): Arrival | undefined {
    const slot = opaque & (this.#slots.length - 1);
    const arrival = this.#slots[slot];
    if (arrival !== undefined && this.#opaques[slot] === opaque) {
      this.#slots[slot] = undefined;
      return arrival;
    }
    const other = this.#others.get(opaque);
    this.#others.delete(opaque);
    return other;
  }

  /**
   * Frees the slot of an opaque. Returns false if the slot already holds this request, which happens when a request is
   * handled a second time.
   */
  #makeRoom(opaque: number): boolean {
    const size = this.#slots.length;
    const slot = opaque & (size - 1);
    if (this.#opaques[slot] === opaque) return false;
    // Requests that never get an answer must not pile up.
    if (this.#others.size > 4 * MAX_SLOTS) this.#others.clear();
    this.#others.set(this.#opaques[slot]!, this.#slots[slot]!);
    if (this.#others.size < size / 4 || size === MAX_SLOTS) return true;
    for (const [i, arrival] of this.#slots.entries()) {
      if (arrival !== undefined) this.#others.set(this.#opaques[i]!, arrival);
    }
    this.#slots = new Array(4 * size).fill(undefined);
    this.#opaques = new Int32Array(4 * size);
    return true;
  }
}

/** Returns the opaque of a plain success, or -1 if the header does not have the form that is drawn above. */
function opaqueOfSuccess(bytes: Uint8Array, start: number, headerEnd: number): number {
  if (bytes[start + CODE_AT] !== ZERO) return -1;
  let opaque = 0;
  let at = headerEnd - TAIL_BYTES - 1;
  for (let weight = 1; bytes[at]! >= ZERO && bytes[at]! < COLON; weight *= 10) opaque += (bytes[at--]! - ZERO) * weight;
  return bytes[at] === COLON && bytes[at - FLAG_BEFORE_COLON] === ZERO + FLAG_RESPONSE ? opaque : -1;
}

// Splits a connection's bytes into HTTP/2 frames (RFC 9113), and checks the rules that hold regardless of a stream's
// state. Frames are read in place.
//
//   length, 3 bytes | type | flags | stream, 4 bytes | payload

import { HeaderDecoder, type Headers, MAX_HEADER_BYTES } from './header-decoder.ts';
import {
  ConnectionFault,
  DEFAULT_FRAME_BYTES,
  Fault,
  Flag,
  FRAME_HEAD,
  FrameType,
  MAX_FRAME_BYTES,
  MAX_WINDOW,
  PREFACE,
  SETTING,
} from './http2-protocol.ts';

/** Gets the frames of a connection. Each method may throw a ConnectionFault. */
export interface FrameListener {
  /** Called when the connection has begun as HTTP/2. */
  onPreface(): void;
  /** `fields` are the FieldKind bits of the block. */
  onHeaders(id: number, headers: Headers, fields: number, isLast: boolean): void;
  /** A long frame may come in several calls. `counted` is its length with padding, which flow control counts. */
  onData(id: number, bytes: Buffer, start: number, end: number, counted: number, isLast: boolean): void;
  onReset(id: number): void;
  onSettings(settings: ReadonlyMap<number, number>): void;
  onPing(payload: Buffer, isAnswer: boolean): void;
  onWindowUpdate(id: number, more: number): void;
}

/** The peer has sent an HTTP/1 request, so it can't read frames. */
export class Http1Request extends Error {}

const HTTP1_START = /^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) /;
/** One header block may have this many frames. Without a limit, empty frames could go on for ever. */
const MAX_HEADER_FRAMES = 128;
/** A shorter frame is likely to hold one whole message, which is read fastest in one piece. */
const MIN_STREAMED_BYTES = 16 * 1024;
/** The length of the turn is checked after this many frames. A usual call has two. */
const CHECKED_FRAMES = 128;
const PRIORITY_BYTES = 5;
const SETTING_BYTES = 6;
const STREAM_BITS = 0x7fff_ffff;

interface FrameRule {
  readonly name: string;
  /** True if the frame must name a stream, false if it must not, and undefined if it may do either. */
  readonly hasStream?: boolean;
  readonly isLength?: (length: number) => boolean;
}

/** The rules of the frames other than DATA and HEADERS. A frame of an unknown type is skipped. */
const RULES: Readonly<Record<number, FrameRule>> = {
  [FrameType.PRIORITY]: { name: 'PRIORITY', hasStream: true, isLength: (length) => length === PRIORITY_BYTES },
  [FrameType.RST_STREAM]: { name: 'RST_STREAM', hasStream: true, isLength: (length) => length === 4 },
  [FrameType.SETTINGS]: { name: 'SETTINGS', hasStream: false, isLength: (length) => length % SETTING_BYTES === 0 },
  [FrameType.PING]: { name: 'PING', hasStream: false, isLength: (length) => length === 8 },
  [FrameType.GOAWAY]: { name: 'GOAWAY', hasStream: false, isLength: (length) => length >= 8 },
  [FrameType.WINDOW_UPDATE]: { name: 'WINDOW_UPDATE', isLength: (length) => length === 4 },
};

export class Http2Input {
  readonly #listener: FrameListener;
  readonly #decoder = new HeaderDecoder();
  /** The bytes of a frame that is not whole yet. */
  #rest: Buffer | undefined;
  /** A long DATA frame whose remaining bytes are handed on as they arrive, which saves copying them. */
  #data: { id: number; isLast: boolean; missing: number } | undefined;
  #hasPreface = false;
  #hasSettings = false;
  /** A header block that goes on in the next frame. */
  #block: { id: number; isLast: boolean; parts: Buffer[]; bytes: number } | undefined;

  constructor(listener: FrameListener) {
    this.#listener = listener;
  }

  /**
   * Hands each frame that is now whole to the listener. If the turn is used up before that, it returns the bytes that must
   * be passed again. @throws ConnectionFault or Http1Request
   */
  read(chunk: Buffer, turn?: { readonly isUsedUp: boolean }): Buffer | undefined {
    const bytes = this.#rest === undefined ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = this.#hasPreface ? this.#continueData(bytes) : this.#preface(bytes);
    this.#rest = undefined;
    for (let frames = 1; this.#hasPreface && at + FRAME_HEAD <= bytes.length; frames++) {
      if (frames % CHECKED_FRAMES === 0 && turn?.isUsedUp) return bytes.subarray(at);
      const length = bytes.readUIntBE(at, 3);
      if (length > MAX_FRAME_BYTES) throw sizeFault(`a frame of ${length} bytes; the limit is ${MAX_FRAME_BYTES}`);
      const start = at + FRAME_HEAD;
      const type = bytes[at + 3]!;
      const flags = bytes[at + 4]!;
      const id = bytes.readUInt32BE(at + 5) & STREAM_BITS;
      const missing = start + length - bytes.length;
      if (missing <= 0) {
        this.#frame(type, flags, id, bytes, start, start + length);
        at = start + length;
        continue;
      }
      if (type !== FrameType.DATA || (flags & Flag.PADDED) !== 0 || length < MIN_STREAMED_BYTES) break;
      this.#data = { id, isLast: (flags & Flag.END_STREAM) !== 0, missing };
      this.#frame(type, 0, id, bytes, start, bytes.length);
      at = bytes.length;
    }
    if (at < bytes.length) this.#rest = bytes.subarray(at);
    return undefined;
  }

  /** Hands on the bytes that belong to an unfinished DATA frame. Returns where the next frame begins. */
  #continueData(bytes: Buffer): number {
    const data = this.#data;
    if (data === undefined) return 0;
    const length = Math.min(data.missing, bytes.length);
    data.missing -= length;
    if (data.missing === 0) this.#data = undefined;
    this.#listener.onData(data.id, bytes, 0, length, length, data.isLast && data.missing === 0);
    return length;
  }

  /** Returns where the frames begin, or 0 while the preface is not whole. */
  #preface(bytes: Buffer): number {
    const begun = bytes.subarray(0, PREFACE.length);
    if (!begun.equals(PREFACE.subarray(0, begun.length))) {
      throw HTTP1_START.test(begun.toString('latin1')) ? new Http1Request() : protocolFault('it is not HTTP/2');
    }
    if (begun.length < PREFACE.length) return 0;
    this.#hasPreface = true;
    this.#listener.onPreface();
    return PREFACE.length;
  }

  #frame(type: number, flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    if (!this.#hasSettings && type !== FrameType.SETTINGS) throw protocolFault('the first frame is not SETTINGS');
    if (this.#block !== undefined && (type !== FrameType.CONTINUATION || id !== this.#block.id)) {
      throw protocolFault(`the headers of stream ${this.#block.id} are not ended`);
    }
    if (type !== FrameType.DATA && type !== FrameType.HEADERS) {
      this.#rareFrame(type, flags, id, bytes.subarray(start, end));
      return;
    }
    if (id % 2 === 0) throw protocolFault(`a request on stream ${id}; the streams of a client have odd numbers`);
    const isPadded = (flags & Flag.PADDED) !== 0;
    const hasPriority = type === FrameType.HEADERS && (flags & Flag.PRIORITY) !== 0;
    const from = start + (isPadded ? 1 : 0) + (hasPriority ? PRIORITY_BYTES : 0);
    if (from > end) throw sizeFault(`a frame of stream ${id} is too short for its flags`);
    const to = isPadded ? end - bytes[start]! : end;
    if (to < from) throw protocolFault(`a frame of stream ${id} has more padding than bytes`);
    if (hasPriority) checkPriority(id, bytes, from - PRIORITY_BYTES);
    const isLast = (flags & Flag.END_STREAM) !== 0;
    if (type === FrameType.DATA) this.#listener.onData(id, bytes, from, to, end - start, isLast);
    else if ((flags & Flag.END_HEADERS) !== 0) this.#headers(id, bytes, from, to, isLast);
    else this.#block = { id, isLast, parts: [bytes.subarray(from, to)], bytes: to - from };
  }

  #rareFrame(type: number, flags: number, id: number, payload: Buffer): void {
    const rule = RULES[type];
    if (rule?.hasStream === (id === 0)) throw protocolFault(`${rule.name} on stream ${id}`);
    if (rule?.isLength?.(payload.length) === false) throw sizeFault(`${rule.name} of ${payload.length} bytes`);
    switch (type) {
      case FrameType.CONTINUATION:
        this.#continueHeaders(flags, payload);
        break;
      case FrameType.RST_STREAM:
        this.#listener.onReset(id);
        break;
      case FrameType.SETTINGS:
        this.#settings(flags, payload);
        break;
      case FrameType.PING:
        this.#listener.onPing(payload, (flags & Flag.ACK) !== 0);
        break;
      case FrameType.WINDOW_UPDATE:
        this.#listener.onWindowUpdate(id, payload.readUInt32BE(0) & MAX_WINDOW);
        break;
      case FrameType.PRIORITY:
        checkPriority(id, payload, 0);
        break;
      case FrameType.PUSH_PROMISE:
        throw protocolFault('PUSH_PROMISE from a client');
      default:
      // After GOAWAY the client ends the connection itself.
    }
  }

  #continueHeaders(flags: number, part: Buffer): void {
    const block = this.#block;
    if (block === undefined) throw protocolFault('headers continue that were not begun');
    block.bytes += part.length;
    if (block.bytes > MAX_HEADER_BYTES || block.parts.push(Buffer.from(part)) > MAX_HEADER_FRAMES) {
      throw new ConnectionFault(Fault.ENHANCE_YOUR_CALM, `stream ${block.id} has too many headers`);
    }
    if ((flags & Flag.END_HEADERS) === 0) return;
    this.#block = undefined;
    this.#headers(block.id, Buffer.concat(block.parts), 0, block.bytes, block.isLast);
  }

  #headers(id: number, bytes: Buffer, start: number, end: number, isLast: boolean): void {
    const headers = this.#decoder.decode(bytes, start, end);
    this.#listener.onHeaders(id, headers, this.#decoder.fields, isLast);
  }

  #settings(flags: number, payload: Buffer): void {
    if ((flags & Flag.ACK) !== 0) {
      if (payload.length > 0) throw sizeFault(`an acknowledgement of SETTINGS has ${payload.length} bytes`);
      return;
    }
    const settings = new Map<number, number>();
    for (let at = 0; at < payload.length; at += SETTING_BYTES) {
      const setting = payload.readUInt16BE(at);
      const value = payload.readUInt32BE(at + 2);
      checkSetting(setting, value);
      settings.set(setting, value);
    }
    this.#hasSettings = true;
    this.#listener.onSettings(settings);
  }
}

function checkSetting(setting: number, value: number): void {
  if (setting === SETTING.ENABLE_PUSH && value > 1) throw protocolFault(`ENABLE_PUSH is set to ${value}`);
  if (setting === SETTING.MAX_FRAME_SIZE && (value < DEFAULT_FRAME_BYTES || value >= 2 ** 24)) {
    throw protocolFault(`MAX_FRAME_SIZE is set to ${value}`);
  }
  if (setting === SETTING.INITIAL_WINDOW_SIZE && value > MAX_WINDOW) {
    throw new ConnectionFault(Fault.FLOW_CONTROL_ERROR, `INITIAL_WINDOW_SIZE is set to ${value}`);
  }
}

/** Priorities are checked, and otherwise ignored. */
function checkPriority(id: number, bytes: Buffer, at: number): void {
  if ((bytes.readUInt32BE(at) & STREAM_BITS) === id) throw protocolFault(`stream ${id} depends on itself`);
}

function protocolFault(reason: string): ConnectionFault {
  return new ConnectionFault(Fault.PROTOCOL_ERROR, reason);
}

function sizeFault(reason: string): ConnectionFault {
  return new ConnectionFault(Fault.FRAME_SIZE_ERROR, reason);
}

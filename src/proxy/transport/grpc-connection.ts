// One HTTP/2 connection (RFC 9113), with only what gRPC needs. Frames are read in place, and the answers of a loop turn
// leave in one write. We don't use node:http2, or grpc-js on top of it: with it a send cost 64 µs of CPU.
//
//   length, 3 bytes | type | flags | stream, 4 bytes | payload

import type { Duplex } from 'node:stream';
import { type Clock, IdTable } from '../../common/index.ts';
import { RateLimit } from '../rate-limit.ts';
import { type CallOutput, GrpcCall, type GrpcPeer, type StatusLine } from './grpc-call.ts';
import { GrpcStatus } from './grpc-status.ts';
import { HeaderDecoder, HeaderFault, type Headers, MOST_HEADER_BYTES } from './header-decoder.ts';
import { Http2Output } from './http2-output.ts';
import { DEFAULT_FRAME_BYTES, Fault, Flag, FRAME_HEAD, FrameType, PREFACE, SETTING } from './http2-protocol.ts';

export interface ConnectionOptions {
  readonly clock: Clock;
  readonly messageLimit: number;
  readonly callLimit: number;
  readonly method: (path: string) => ((call: GrpcCall) => void) | undefined;
}

const CONTENT_TYPE = 'application/grpc';
/** Our maximum frame size, and our flow-control windows for a call and for the connection. */
const MOST_FRAME_BYTES = 64 * 1024;
const CALL_WINDOW = 1024 * 1024;
const CONNECTION_WINDOW = 16 * 1024 * 1024;
/** Of one header block. Without a limit, empty frames could go on for ever. */
const MOST_HEADER_FRAMES = 128;
const DEFAULT_WINDOW = 65_535;
const MOST_WINDOW = 2 ** 31 - 1;
/** Reading pauses while the peer has more unread bytes than this. */
const MOST_UNSENT_BYTES = 8 * 1024 * 1024;
/** Rate limit for cancelled calls: the burst, and the number per second. More counts as a flood. */
const CANCELS = 2000;
const CANCELS_PER_SECOND = 200;

/** Ends the connection. */
class ConnectionFault extends Error {
  readonly code: number;
  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export class GrpcConnection implements CallOutput {
  readonly peer: GrpcPeer;
  readonly calls: IdTable<GrpcCall> = new IdTable();
  /** Monotonic time at which it last had a call. */
  activeAt: number;
  readonly #options: ConnectionOptions;
  readonly #socket: Duplex;
  readonly #output: Http2Output;
  readonly #decoder = new HeaderDecoder();
  /** Bytes of a frame that is not whole. */
  #rest: Buffer | undefined;
  #hasPreface = false;
  #lastId = 0;
  /** Header block of a stream that goes on in the next frame. */
  #block: { id: number; flags: number; parts: Buffer[]; bytes: number } | undefined;
  /** Monotonic time at which the bytes at hand arrived; undefined between two reads. */
  #readAt: number | undefined;
  /** Calls that were answered before their request ended. Its end usually follows in the same read. */
  readonly #unended = new Set<number>();
  #received = 0;
  /** Buffered bytes of incomplete messages. */
  #carried = 0;
  /** Bytes that wait for room. */
  #waiting = 0;
  #window = DEFAULT_WINDOW;
  #callWindow = DEFAULT_WINDOW;
  readonly #cancels: RateLimit;
  #isEnding = false;
  #pong: (() => void) | undefined;

  /** `gone` is called once. */
  constructor(socket: Duplex, peer: GrpcPeer, options: ConnectionOptions, gone: () => void) {
    this.peer = peer;
    this.#options = options;
    this.#socket = socket;
    this.activeAt = options.clock.monotonic();
    this.#cancels = new RateLimit(options.clock, CANCELS_PER_SECOND, CANCELS);
    this.#output = new Http2Output(socket, options.clock);
    this.#output.settings([
      [SETTING.MAX_CONCURRENT_STREAMS, options.callLimit],
      [SETTING.INITIAL_WINDOW_SIZE, CALL_WINDOW],
      [SETTING.MAX_FRAME_SIZE, MOST_FRAME_BYTES],
      [SETTING.MAX_HEADER_LIST_SIZE, MOST_HEADER_BYTES],
    ]);
    this.#output.windowUpdate(0, CONNECTION_WINDOW - DEFAULT_WINDOW);
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('drain', () => socket.resume());
    // The socket was paused when its first bytes were inspected.
    socket.resume();
    socket.on('end', () => socket.end());
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.#isEnding = true;
      for (const call of this.calls.values()) call.cancel();
      this.calls.clear();
      gone();
    });
  }

  /** Pings the peer, and calls `answered` when it replies. */
  ping(answered: () => void): void {
    this.#pong = answered;
    this.#output.frame(FrameType.PING, 0, 0, Buffer.alloc(8));
  }

  /** Takes no more calls, and ends when those under way have been answered. */
  close(): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    this.#output.goAway(this.#lastId, Fault.NO_ERROR, '');
    for (const call of this.calls.values()) call.onStop();
    this.#endIfQuiet();
  }

  /** Says good-bye and waits for nothing. */
  abandon(): void {
    this.close();
    this.#output.flush();
    this.destroy();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #endIfQuiet(): void {
    if (this.#isEnding && this.calls.size === 0) this.#output.end();
  }

  // Input

  #onData(chunk: Buffer): void {
    let bytes = this.#rest === undefined ? chunk : Buffer.concat([this.#rest, chunk]);
    this.#rest = undefined;
    try {
      if (!this.#hasPreface) {
        if (bytes.length < PREFACE.length && PREFACE.subarray(0, bytes.length).equals(bytes)) {
          this.#rest = bytes;
          return;
        }
        if (!bytes.subarray(0, PREFACE.length).equals(PREFACE))
          throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'no HTTP/2');
        this.#hasPreface = true;
        bytes = bytes.subarray(PREFACE.length);
      }
      this.#readAt = this.#options.clock.monotonic();
      const at = this.#frames(bytes);
      this.#readAt = undefined;
      this.#resetUnended();
      if (at < bytes.length) this.#rest = bytes.subarray(at);
    } catch (error) {
      const isKnown = error instanceof ConnectionFault || error instanceof HeaderFault;
      if (!isKnown) throw error;
      this.#isEnding = true;
      this.#socket.removeAllListeners('data');
      const code = error instanceof ConnectionFault ? error.code : Fault.COMPRESSION_ERROR;
      this.#output.goAway(this.#lastId, code, error.message);
      this.#output.end();
      this.#socket.resume();
    }
    if (this.#output.unsentBytes > MOST_UNSENT_BYTES) this.#socket.pause();
  }

  /** Handles all complete frames. Returns the start of the first incomplete one. */
  #frames(bytes: Buffer): number {
    let at = 0;
    while (at + FRAME_HEAD <= bytes.length) {
      const length = bytes.readUIntBE(at, 3);
      if (length > MOST_FRAME_BYTES) throw new ConnectionFault(Fault.FRAME_SIZE_ERROR, `a frame of ${length} bytes`);
      const start = at + FRAME_HEAD;
      if (start + length > bytes.length) break;
      const id = bytes.readUInt32BE(at + 5) & 0x7fff_ffff;
      this.#frame(bytes[at + 3]!, bytes[at + 4]!, id, bytes, start, start + length);
      at = start + length;
    }
    return at;
  }

  #frame(type: number, flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    if (this.#block !== undefined && (type !== FrameType.CONTINUATION || id !== this.#block.id)) {
      throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'headers are not ended');
    }
    if (type !== FrameType.DATA && type !== FrameType.HEADERS) {
      this.#rareFrame(type, flags, id, bytes.subarray(start, end));
      return;
    }
    const isPadded = (flags & Flag.PADDED) !== 0;
    const from = isPadded ? start + 1 : start;
    const to = isPadded ? end - (bytes[start] ?? 0) : end;
    if (to < from) throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'more padding than frame');
    if (type === FrameType.DATA) this.#data(flags, id, bytes, from, to, end - start);
    else this.#beginHeaders(flags, id, bytes, (flags & Flag.PRIORITY) === 0 ? from : Math.min(from + 5, to), to);
  }

  #rareFrame(type: number, flags: number, id: number, payload: Buffer): void {
    switch (type) {
      case FrameType.CONTINUATION:
        this.#continueHeaders(flags, payload);
        break;
      case FrameType.RST_STREAM:
        this.#cancelled(id);
        break;
      case FrameType.SETTINGS:
        if ((flags & Flag.ACK) === 0) this.#settings(payload);
        break;
      case FrameType.PING:
        if (payload.length !== 8) throw new ConnectionFault(Fault.FRAME_SIZE_ERROR, 'a ping of the wrong size');
        if ((flags & Flag.ACK) === 0) this.#output.frame(FrameType.PING, Flag.ACK, 0, payload);
        else this.#pong?.();
        break;
      case FrameType.WINDOW_UPDATE:
        this.#widen(id, payload);
        break;
      default:
      // GOAWAY: the client ends the connection itself. PRIORITY and unknown frames mean nothing here.
    }
  }

  #beginHeaders(flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    if ((flags & Flag.END_HEADERS) !== 0) this.#headers(flags, id, this.#decoder.decode(bytes, start, end));
    else this.#block = { id, flags, parts: [bytes.subarray(start, end)], bytes: end - start };
  }

  #continueHeaders(flags: number, part: Buffer): void {
    const block = this.#block;
    if (block === undefined) throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'headers go on that were not begun');
    block.bytes += part.length;
    if (block.bytes > MOST_HEADER_BYTES || block.parts.push(part) > MOST_HEADER_FRAMES) {
      throw new ConnectionFault(Fault.ENHANCE_YOUR_CALM, 'too many headers');
    }
    if ((flags & Flag.END_HEADERS) === 0) return;
    this.#block = undefined;
    this.#headers(block.flags, block.id, this.#decoder.decode(Buffer.concat(block.parts), 0, block.bytes));
  }

  #headers(flags: number, id: number, headers: Headers): void {
    const isLast = (flags & Flag.END_STREAM) !== 0;
    if (id > this.#lastId && id % 2 === 1) this.#open(id, headers, isLast);
    else if (isLast) this.calls.get(id)?.endInput();
  }

  #open(id: number, headers: Headers, isLast: boolean): void {
    const { callLimit, method } = this.#options;
    if (this.#isEnding || this.calls.size >= callLimit) {
      if (!this.#isEnding) this.#lastId = id;
      this.#output.reset(id, Fault.REFUSED_STREAM);
      return;
    }
    this.#lastId = id;
    const call = new GrpcCall(id, headers, this.peer, this.#readAt!, this.#callWindow, this);
    this.calls.add(call);
    const path = headers[':path'] ?? '';
    const type = headers['content-type'] ?? '';
    const isGrpc = headers[':method'] === 'POST' && (type === CONTENT_TYPE || type.startsWith(CONTENT_TYPE));
    const handler = isGrpc ? method(path) : undefined;
    if (handler === undefined) call.end(undefined, GrpcStatus.UNIMPLEMENTED, `Method not found: ${path.slice(1)}`);
    else handler(call);
    if (isLast) call.endInput();
  }

  /** `counted`: the frame's length with its padding. */
  #data(flags: number, id: number, bytes: Buffer, start: number, end: number, counted: number): void {
    this.#received += counted;
    if (this.#received >= CONNECTION_WINDOW / 4) {
      this.#output.windowUpdate(0, this.#received);
      this.#received = 0;
    }
    const call = this.calls.get(id);
    const isLast = (flags & Flag.END_STREAM) !== 0;
    if (call === undefined) {
      if (isLast) this.#unended.delete(id);
      return;
    }
    call.inputEnded ||= isLast;
    const before = call.carried;
    call.input(bytes, start, end, this.#options.messageLimit);
    this.#carried += call.carried - before;
    if (this.#carried > this.#options.messageLimit + CONNECTION_WINDOW) {
      call.end(undefined, GrpcStatus.RESOURCE_EXHAUSTED, 'too many long messages at once');
    }
    if (isLast) {
      call.endInput();
      return;
    }
    call.received += counted;
    if (call.received < CALL_WINDOW / 2) return;
    this.#output.windowUpdate(id, call.received);
    call.received = 0;
  }

  #cancelled(id: number): void {
    const call = this.calls.get(id);
    if (call === undefined) return;
    if (!this.#cancels.allows()) throw new ConnectionFault(Fault.ENHANCE_YOUR_CALM, 'too many calls are given up');
    this.#forget(call);
    call.cancel();
  }

  #settings(payload: Buffer): void {
    const before = this.#callWindow;
    for (let at = 0; at + 6 <= payload.length; at += 6) {
      const value = payload.readUInt32BE(at + 2);
      const setting = payload.readUInt16BE(at);
      if (setting === SETTING.HEADER_TABLE_SIZE) this.#output.owesTableSize = true;
      if (setting === SETTING.MAX_FRAME_SIZE) {
        if (value < DEFAULT_FRAME_BYTES) throw new ConnectionFault(Fault.PROTOCOL_ERROR, `frames of ${value} bytes`);
        this.#output.mostFrameBytes = Math.min(value, MOST_FRAME_BYTES);
      }
      if (setting !== SETTING.INITIAL_WINDOW_SIZE) continue;
      if (value > MOST_WINDOW) throw new ConnectionFault(Fault.FLOW_CONTROL_ERROR, 'a window is too wide');
      this.#callWindow = value;
    }
    if (this.#callWindow !== before) for (const call of this.calls.values()) call.window += this.#callWindow - before;
    this.#output.frame(FrameType.SETTINGS, Flag.ACK, 0, Buffer.alloc(0));
    this.#goOn();
  }

  #widen(id: number, payload: Buffer): void {
    if (payload.length !== 4) throw new ConnectionFault(Fault.FRAME_SIZE_ERROR, 'a window update of the wrong size');
    const more = payload.readUInt32BE(0) & MOST_WINDOW;
    const call = this.calls.get(id);
    if (id === 0) this.#window += more;
    else if (call !== undefined) call.window += more;
    if (Math.max(this.#window, call?.window ?? 0) > MOST_WINDOW) {
      throw new ConnectionFault(Fault.FLOW_CONTROL_ERROR, 'a window is too wide');
    }
    if (id === 0) this.#goOn();
    else if (call !== undefined) this.#pump(call);
  }

  // Output

  get isConnected(): boolean {
    return !this.#socket.destroyed;
  }

  get unsentBytes(): number {
    return this.#waiting + this.#output.unsentBytes;
  }

  send(call: GrpcCall, frames: Uint8Array, length: number, status: StatusLine | undefined): void {
    if (this.calls.get(call.id) === undefined) return;
    if (!call.hasHeaders && length === 0 && status !== undefined) {
      this.#output.onlyStatus(call.id, status);
      this.#finish(call);
      return;
    }
    if (!call.hasHeaders) {
      call.hasHeaders = true;
      this.#output.headers(call.id);
    }
    const sent = call.waitingBytes === 0 ? this.#sendData(call, frames, length) : 0;
    if (sent < length) {
      const bytes = Buffer.from(frames.subarray(sent, length));
      call.waiting.push(bytes);
      call.waitingBytes += bytes.length;
      this.#waiting += bytes.length;
    }
    call.last = status;
    this.#pump(call);
  }

  /** Sends as much of `bytes[0, length)` as there is room for, and returns how much that was. */
  #sendData(call: GrpcCall, bytes: Uint8Array, length: number): number {
    for (let at = 0; ; ) {
      const count = Math.min(length - at, this.#window, call.window, this.#output.mostFrameBytes);
      if (count <= 0) return at;
      this.#output.frame(FrameType.DATA, 0, call.id, bytes, at, at + count);
      this.#window -= count;
      call.window -= count;
      at += count;
    }
  }

  /** Goes on with what waits for room. */
  #pump(call: GrpcCall): void {
    while (call.waiting.length > 0) {
      const [bytes] = call.waiting as [Buffer];
      const count = this.#sendData(call, bytes, bytes.length);
      if (count === 0) return;
      call.waitingBytes -= count;
      this.#waiting -= count;
      if (count === bytes.length) call.waiting.shift();
      else call.waiting[0] = bytes.subarray(count);
    }
    if (call.last === undefined) return;
    this.#output.trailers(call.id, call.last);
    this.#finish(call);
  }

  #goOn(): void {
    if (this.#waiting === 0) return;
    for (const call of this.calls.values()) if (call.waiting.length > 0) this.#pump(call);
  }

  #finish(call: GrpcCall): void {
    if (!call.inputEnded) this.#unended.add(call.id);
    if (this.#readAt === undefined) this.#resetUnended();
    this.#forget(call);
  }

  /** Tells clients that are still sending to stop. */
  #resetUnended(): void {
    if (this.#unended.size === 0) return;
    for (const id of this.#unended) this.#output.reset(id, Fault.NO_ERROR);
    this.#unended.clear();
  }

  #forget(call: GrpcCall): void {
    this.calls.delete(call.id);
    this.#carried -= call.carried;
    this.#waiting -= call.waitingBytes;
    if (this.calls.size === 0) this.activeAt = this.#options.clock.monotonic();
    this.#endIfQuiet();
  }
}

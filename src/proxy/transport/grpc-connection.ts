// One HTTP/2 connection (RFC 9113), with only what gRPC needs. Frames are read in place, and the answers of a loop turn
// leave in one write. We don't use node:http2, or grpc-js on top of it: with it a send cost 64 µs of CPU.
//
//   length, 3 bytes | type | flags | stream, 4 bytes | payload

import type { Duplex } from 'node:stream';
import type { Clock } from '../../common/index.ts';
import { type CallOutput, GrpcCall, type GrpcPeer, type StatusLine } from './grpc-call.ts';
import { GrpcStatus, timeoutMs } from './grpc-status.ts';
import { HeaderDecoder, HeaderFault, type Headers, MOST_HEADER_BYTES } from './header-decoder.ts';
import { Http2Output } from './http2-output.ts';
import { Fault, Flag, FRAME_HEAD, FrameType, PREFACE, SETTING } from './http2-protocol.ts';
import { framed, MessageReader } from './message-reader.ts';

export interface ConnectionOptions {
  readonly clock: Clock;
  readonly messageLimit: number;
  readonly callLimit: number;
  readonly method: (path: string) => ((call: GrpcCall) => void) | undefined;
}

/** Our maximum frame size, and our flow-control windows for a call and for the connection. */
const MOST_FRAME_BYTES = 64 * 1024;
const CALL_WINDOW = 1024 * 1024;
const CONNECTION_WINDOW = 16 * 1024 * 1024;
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
  readonly calls: Map<number, GrpcCall> = new Map();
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
  #received = 0;
  /** Buffered bytes of incomplete messages. */
  #carried = 0;
  /** Bytes that wait for room. */
  #waiting = 0;
  #window = DEFAULT_WINDOW;
  #callWindow = DEFAULT_WINDOW;
  #cancels = CANCELS;
  #cancelsAt: number;
  #isEnding = false;
  #pong: (() => void) | undefined;

  /** `gone` is called once. */
  constructor(socket: Duplex, peer: GrpcPeer, options: ConnectionOptions, gone: () => void) {
    this.peer = peer;
    this.#options = options;
    this.#socket = socket;
    this.activeAt = options.clock.monotonic();
    this.#cancelsAt = this.activeAt;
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
    for (const call of [...this.calls.values()]) call.onStop();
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
      const at = this.#frames(bytes);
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
      this.#frame(bytes[at + 3]!, bytes[at + 4]!, id, bytes.subarray(start, start + length));
      at = start + length;
    }
    return at;
  }

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    if (this.#block !== undefined && (type !== FrameType.CONTINUATION || id !== this.#block.id)) {
      throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'headers are not ended');
    }
    switch (type) {
      case FrameType.DATA:
        this.#data(flags, id, payload);
        break;
      case FrameType.HEADERS:
        this.#beginHeaders(flags, id, payload);
        break;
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

  #beginHeaders(flags: number, id: number, payload: Buffer): void {
    const block = unpadded(flags, payload).subarray((flags & Flag.PRIORITY) === 0 ? 0 : 5);
    this.#block = { id, flags, parts: [], bytes: 0 };
    this.#continueHeaders(flags, block);
  }

  #continueHeaders(flags: number, part: Buffer): void {
    const block = this.#block;
    if (block === undefined) throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'headers go on that were not begun');
    block.bytes += part.length;
    if (block.bytes > MOST_HEADER_BYTES) throw new ConnectionFault(Fault.ENHANCE_YOUR_CALM, 'too many headers');
    block.parts.push(part);
    if ((flags & Flag.END_HEADERS) === 0) return;
    this.#block = undefined;
    const headers = this.#decoder.decode(block.parts.length === 1 ? part : Buffer.concat(block.parts));
    const isLast = (block.flags & Flag.END_STREAM) !== 0;
    const known = this.calls.get(block.id);
    if (known !== undefined && isLast) known.endInput();
    else if (block.id > this.#lastId && block.id % 2 === 1) this.#open(block.id, headers, isLast);
  }

  #open(id: number, headers: Headers, isLast: boolean): void {
    const { callLimit, clock, messageLimit, method } = this.#options;
    if (this.#isEnding || this.calls.size >= callLimit) {
      if (!this.#isEnding) this.#lastId = id;
      this.#output.reset(id, Fault.REFUSED_STREAM);
      return;
    }
    this.#lastId = id;
    const timeout = timeoutMs(headers['grpc-timeout']);
    const deadline = timeout === Number.POSITIVE_INFINITY ? timeout : clock.monotonic() + timeout;
    const reader = new MessageReader(messageLimit, headers['grpc-encoding']);
    const call = new GrpcCall(id, headers, this.peer, deadline, reader, this.#callWindow, this);
    this.calls.set(id, call);
    const path = headers[':path'] ?? '';
    const isGrpc = headers[':method'] === 'POST' && headers['content-type']?.startsWith('application/grpc') === true;
    const handler = isGrpc ? method(path) : undefined;
    if (handler === undefined) call.end(undefined, GrpcStatus.UNIMPLEMENTED, `Method not found: ${path.slice(1)}`);
    else handler(call);
    if (isLast) call.endInput();
  }

  #data(flags: number, id: number, payload: Buffer): void {
    this.#received += payload.length;
    if (this.#received >= CONNECTION_WINDOW / 4) {
      this.#output.windowUpdate(0, this.#received);
      this.#received = 0;
    }
    const call = this.calls.get(id);
    if (call === undefined) return;
    const before = call.reader.carried;
    call.input(unpadded(flags, payload));
    this.#carried += call.reader.carried - before;
    if (this.#carried > this.#options.messageLimit + CONNECTION_WINDOW) {
      call.end(undefined, GrpcStatus.RESOURCE_EXHAUSTED, 'too many long messages at once');
    }
    if ((flags & Flag.END_STREAM) !== 0) {
      call.endInput();
      return;
    }
    call.received += payload.length;
    if (call.received < CALL_WINDOW / 2) return;
    this.#output.windowUpdate(id, call.received);
    call.received = 0;
  }

  #cancelled(id: number): void {
    const call = this.calls.get(id);
    if (call === undefined) return;
    const now = this.#options.clock.monotonic();
    this.#cancels = Math.min(CANCELS, this.#cancels + ((now - this.#cancelsAt) / 1000) * CANCELS_PER_SECOND) - 1;
    this.#cancelsAt = now;
    if (this.#cancels < 0) throw new ConnectionFault(Fault.ENHANCE_YOUR_CALM, 'too many calls are given up');
    this.#forget(call);
    call.cancel();
  }

  #settings(payload: Buffer): void {
    for (let at = 0; at + 6 <= payload.length; at += 6) {
      const value = payload.readUInt32BE(at + 2);
      const setting = payload.readUInt16BE(at);
      if (setting === SETTING.MAX_FRAME_SIZE) this.#output.mostFrameBytes = Math.min(value, MOST_FRAME_BYTES);
      if (setting !== SETTING.INITIAL_WINDOW_SIZE) continue;
      if (value > MOST_WINDOW) throw new ConnectionFault(Fault.FLOW_CONTROL_ERROR, 'a window is too wide');
      for (const call of this.calls.values()) call.window += value - this.#callWindow;
      this.#callWindow = value;
    }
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

  get unsentBytes(): number {
    return this.#waiting + this.#output.unsentBytes;
  }

  send(call: GrpcCall, message: Uint8Array | undefined, status: StatusLine | undefined): void {
    if (!this.calls.has(call.id)) return;
    if (!call.hasHeaders && message === undefined && status !== undefined) {
      this.#output.onlyStatus(call.id, status);
      this.#finish(call);
      return;
    }
    if (!call.hasHeaders) {
      call.hasHeaders = true;
      this.#output.headers(call.id);
    }
    if (message !== undefined) {
      const bytes = framed(message);
      call.waiting.push(bytes);
      call.waitingBytes += bytes.length;
      this.#waiting += bytes.length;
    }
    call.last = status;
    this.#pump(call);
  }

  /** Sends what there is room for. */
  #pump(call: GrpcCall): void {
    while (call.waiting.length > 0) {
      const [bytes] = call.waiting as [Buffer];
      const room = Math.min(this.#window, call.window, this.#output.mostFrameBytes);
      if (room <= 0) return;
      const count = Math.min(room, bytes.length);
      this.#output.frame(FrameType.DATA, 0, call.id, count === bytes.length ? bytes : bytes.subarray(0, count));
      this.#window -= count;
      call.window -= count;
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
    for (const call of this.calls.values()) if (call.waiting.length > 0) this.#pump(call);
  }

  #finish(call: GrpcCall): void {
    // If the client is still sending, tell it to stop.
    if (!call.inputEnded) this.#output.reset(call.id, Fault.NO_ERROR);
    this.#forget(call);
  }

  #forget(call: GrpcCall): void {
    this.calls.delete(call.id);
    this.#carried -= call.reader.carried;
    this.#waiting -= call.waitingBytes;
    if (this.calls.size === 0) this.activeAt = this.#options.clock.monotonic();
    this.#endIfQuiet();
  }
}

/** @throws ConnectionFault */
function unpadded(flags: number, payload: Buffer): Buffer {
  if ((flags & Flag.PADDED) === 0) return payload;
  const end = payload.length - (payload[0] ?? 0);
  if (end < 1) throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'more padding than frame');
  return payload.subarray(1, end);
}

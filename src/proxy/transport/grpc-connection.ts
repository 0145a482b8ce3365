// Keeps the streams of one HTTP/2 connection (RFC 9113), with only what gRPC needs. We don't use node:http2, or grpc-js
// on top of it: with it a send cost 64 µs of CPU.
//
// Each call is one stream. A usual call, such as a send, takes this path:
//
//   socket ─► Http2Input ─┬─ HEADERS ─► HeaderDecoder ─► onHeaders: creates a GrpcCall, and finds its handler
//                         └─ DATA ─────────────────────► onData: gives the message to the call's reader
//                                                              │
//   socket ◄─ Http2Output ◄─ HEADERS, DATA, HEADERS ◄─ send ◄─┘   The last HEADERS frame carries the status.
//
// What makes this cheap is what it leaves out. A call has no Node stream and no promise. A message that fills exactly
// one DATA frame is handed on as a range of the socket's chunk, without a copy. The headers of an answer are constant
// bytes. All answers of a loop turn leave in one write.
//
// Flow control has two directions. We may send only what both the call's window and the connection's window allow; the
// rest waits in `call.waiting` until a WINDOW_UPDATE comes. input-windows.ts decides how much the client may send.
//
// A client's mistake on one stream resets that stream. A mistake that leaves the state of the connection unknown, such
// as a broken header block, is a ConnectionFault and ends the connection with GOAWAY.

import type { Duplex } from 'node:stream';
import { type BaseDependencies, type FailStop, guarded, IdTable } from '../../common/index.ts';
import type { InputTurns, MemoryBudget } from '../../remoting/index.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import { RateLimit } from '../rate-limit.ts';
import { freeBuffer } from './free-buffer.ts';
import { type CallOutput, GrpcCall, type GrpcPeer, type StatusLine } from './grpc-call.ts';
import { type Headers, MAX_HEADER_BYTES } from './header-decoder.ts';
import { areTrailers, isRequest } from './header-rules.ts';
import { type FrameListener, Http1Request, Http2Input } from './http2-input.ts';
import { Http2Output } from './http2-output.ts';
import {
  CALL_WINDOW,
  CONNECTION_WINDOW,
  ConnectionFault,
  DEFAULT_WINDOW,
  Fault,
  Flag,
  FrameType,
  MAX_FRAME_BYTES,
  MAX_WINDOW,
  SETTING,
} from './http2-protocol.ts';
import { InputWindows } from './input-windows.ts';
import { HTTP1_REFUSAL, isGrpc, refuseAsText } from './not-grpc.ts';

export interface ConnectionOptions extends BaseDependencies {
  readonly failStop: FailStop;
  readonly budget: MemoryBudget;
  readonly turns: InputTurns;
  readonly messageLimit: number;
  readonly callLimit: number;
  readonly method: (path: string) => ((call: GrpcCall) => void) | undefined;
}

/** A connection reports to its server through this interface. */
export interface ConnectionOwner {
  /** Reports what was done about a peer's mistake, and why. */
  complain(text: string): void;
  /** Called once, when the connection has closed. */
  gone(): void;
}

/** We stop reading while the socket has more unsent bytes than this. */
const MAX_UNSENT_BYTES = 8 * 1024 * 1024;
/** A client counts as backed up when more bytes than this wait for it, in the socket or for flow control. */
const MAX_UNREAD_BYTES = 16 * 1024 * 1024;
/** A limit of calls that can't be reached, because there are fewer stream numbers. It is not announced. */
const NO_CALL_LIMIT = 2 ** 30;
/**
 * A client may have CANCELS calls reset in a burst, and CANCELS_PER_SECOND more each second. Beyond that, its
 * connection is closed.
 */
const CANCELS = 2000;
const CANCELS_PER_SECOND = 200;

export class GrpcConnection implements CallOutput, FrameListener {
  readonly peer: GrpcPeer;
  readonly calls: IdTable<GrpcCall> = new IdTable();
  readonly windows: InputWindows;
  /** The monotonic time at which it last had a call. */
  activeAt: number;
  readonly #options: ConnectionOptions;
  readonly #owner: ConnectionOwner;
  readonly #socket: Duplex;
  #dataBytes = 0;
  readonly #input = new Http2Input(this);
  readonly #output: Http2Output;
  /** The highest stream that the client has opened, and the highest that was opened before our GOAWAY. */
  #highestId = 0;
  #lastId = 0;
  /**
   * The highest stream that we have reset. Frames may still be on their way to such a stream, and must be ignored. To
   * avoid keeping a list, we ignore the frames of all closed streams up to this one.
   */
  #highestResetId = 0;
  /** The monotonic time at which the bytes at hand arrived, or undefined between two reads. */
  #readAt: number | undefined;
  /** Calls that were answered before their request ended. The end of the request usually follows in the same read. */
  readonly #unended = new Set<number>();
  /** The number of bytes of answers that wait for the client's window. */
  #waiting = 0;
  #window: number = DEFAULT_WINDOW;
  #callWindow: number = DEFAULT_WINDOW;
  readonly #cancels: RateLimit;
  #hasBegun = false;
  #isEnding = false;
  #pong: (() => void) | undefined;
  /** Counts the reads from the socket. */
  #chunks = 0;
  readonly #readOn = (): void => void this.#socket.resume();

  constructor(socket: Duplex, peer: GrpcPeer, options: ConnectionOptions, owner: ConnectionOwner) {
    const { budget, clock, failStop } = options;
    this.peer = peer;
    this.#options = options;
    this.#owner = owner;
    this.#socket = socket;
    this.activeAt = clock.monotonic();
    this.#cancels = new RateLimit(clock, CANCELS_PER_SECOND, CANCELS);
    this.#output = new Http2Output(socket, clock, budget);
    this.windows = new InputWindows(budget, this.#output, (reason) =>
      owner.complain(`refused a gRPC call of ${peer.remoteAddress}: ${reason}`),
    );
    const onChunk = guarded(failStop, (chunk: Buffer) => this.#onChunk(chunk));
    socket.on('data', onChunk);
    socket.on('drain', this.#readOn);
    // The socket was paused when its first bytes were inspected.
    socket.resume();
    socket.on('end', () => options.turns.spread(() => void socket.end()));
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      options.turns.spread(() => {
        guarded(failStop, () => this.#cancelAll())();
        owner.gone();
      });
    });
  }

  /** Whether we take no more calls and have answered all others, so that we only wait for the peer to close. */
  get hasEnded(): boolean {
    return this.#isEnding && this.calls.size === 0;
  }

  /** Pings the peer, and calls `answered` when it replies. */
  ping(answered: () => void): void {
    this.#pong = answered;
    if (this.#hasBegun) this.#output.frame(FrameType.PING, 0, 0, Buffer.alloc(8));
    else this.close();
  }

  probe(): () => boolean {
    const before = this.#chunks;
    this.#output.frame(FrameType.PING, 0, 0, Buffer.alloc(8));
    return () => this.#chunks === before;
  }

  /** Takes no more calls, and ends when those under way have been answered. */
  close(): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    this.#output.goAway(this.#lastId, Fault.NO_ERROR, '');
    for (const call of this.calls.values()) call.stop();
    this.#endIfQuiet();
  }

  /** Sends GOAWAY and closes immediately, without waiting for the calls under way. */
  abandon(): void {
    this.close();
    this.#output.flush();
    this.destroy();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #endIfQuiet(): void {
    if (this.hasEnded) this.#output.end();
  }

  #cancelAll(): void {
    this.#isEnding = true;
    for (const call of this.calls.values()) this.#cancel(call);
    this.#endIfQuiet();
  }

  // Input

  #onChunk(chunk: Buffer): void {
    this.#chunks++;
    const nowMs = this.#options.clock.monotonic();
    if (!this.#options.turns.admits(this.#readOn, nowMs)) return this.#putOff(chunk);
    this.#readAt = nowMs;
    try {
      const rest = this.#input.read(chunk, this.#options.turns);
      if (rest !== undefined) this.#putOff(rest);
      this.#resetUnended();
    } catch (error) {
      if (error instanceof Http1Request) this.#socket.write(HTTP1_REFUSAL);
      else if (error instanceof ConnectionFault) {
        this.#owner.complain(`closed the connection of ${this.peer.remoteAddress}: ${error.message}`);
        this.#output.goAway(this.#lastId, error.code, error.message);
      } else throw error;
      this.#socket.removeAllListeners('data').resume();
      this.#cancelAll();
    }
    this.#readAt = undefined;
    this.windows.noteProgress();
    const isFull = this.#output.unsentBytes > this.#options.budget.unsent.share(MAX_UNSENT_BYTES);
    // Reading resumes at 'drain', which a socket emits only after a write has returned false.
    if (isFull && this.#socket.writableNeedDrain) this.#socket.pause();
  }

  #putOff(bytes: Buffer): void {
    this.#socket.pause().unshift(bytes);
    this.#options.turns.wait(this.#readOn);
  }

  onPreface(): void {
    const { callLimit } = this.#options;
    this.#hasBegun = true;
    this.#output.settings([
      ...(callLimit < NO_CALL_LIMIT ? [[SETTING.MAX_CONCURRENT_STREAMS, callLimit] as const] : []),
      [SETTING.INITIAL_WINDOW_SIZE, CALL_WINDOW],
      [SETTING.MAX_FRAME_SIZE, MAX_FRAME_BYTES],
      [SETTING.MAX_HEADER_LIST_SIZE, MAX_HEADER_BYTES],
    ]);
    this.#output.windowUpdate(0, CONNECTION_WINDOW - DEFAULT_WINDOW);
  }

  onHeaders(id: number, headers: Headers, fields: number, isLast: boolean): void {
    if (id > this.#highestId) {
      this.#open(id, headers, fields, isLast);
      return;
    }
    const call = this.calls.get(id);
    if (call === undefined) {
      if (id <= this.#highestResetId || this.#unended.has(id)) return;
      throw new ConnectionFault(Fault.STREAM_CLOSED, `HEADERS on stream ${id}, which is closed`);
    }
    if (call.inputEnded) this.#fail(call, Fault.STREAM_CLOSED);
    else if (!isLast || !areTrailers(fields) || breaksLength(call, true)) this.#fail(call, Fault.PROTOCOL_ERROR);
    else {
      call.inputEnded = true;
      call.endInput();
    }
  }

  #open(id: number, headers: Headers, fields: number, isLast: boolean): void {
    const { callLimit, messageLimit, method } = this.#options;
    this.#highestId = id;
    if (!this.#isEnding) this.#lastId = id;
    if (this.#isEnding || this.calls.size >= callLimit) {
      this.#reset(id, Fault.REFUSED_STREAM);
      return;
    }
    const call = new GrpcCall(id, headers, this.peer, this.#readAt!, this.#callWindow, this);
    if (!isRequest(fields) || breaksLength(call, isLast)) {
      this.#reset(id, Fault.PROTOCOL_ERROR);
      return;
    }
    call.messageLimit = messageLimit;
    call.inputEnded = isLast;
    this.calls.add(call);
    const path = headers[':path']!;
    const handler = method(path);
    if (!isGrpc(headers)) refuseAsText(call, this.#output);
    else if (handler === undefined) call.end(undefined, GrpcStatus.UNIMPLEMENTED, `Method not found: ${path.slice(1)}`);
    else handler(call);
    if (isLast) call.endInput();
  }

  onData(id: number, bytes: Buffer, start: number, end: number, counted: number, isLast: boolean): void {
    this.windows.count(counted);
    const call = this.calls.get(id);
    if (call === undefined) {
      this.#checkOpened('DATA', id);
      const isExpected = isLast ? this.#unended.delete(id) : this.#unended.has(id);
      if (!isExpected && id > this.#highestResetId) this.#reset(id, Fault.STREAM_CLOSED);
      return;
    }
    call.credit -= counted;
    call.received += end - start;
    if (call.inputEnded) this.#fail(call, Fault.STREAM_CLOSED);
    else if (call.credit < 0) this.#fail(call, Fault.FLOW_CONTROL_ERROR);
    else if (breaksLength(call, isLast)) this.#fail(call, Fault.PROTOCOL_ERROR);
    else {
      call.inputEnded = isLast;
      call.input(bytes, start, end);
      if (isLast) call.endInput();
      if (call.isOpen) this.windows.update(call);
    }
  }

  onReset(id: number): void {
    this.#checkOpened('RST_STREAM', id);
    this.#unended.delete(id);
    const call = this.calls.get(id);
    if (call !== undefined) this.#giveUp(call);
  }

  onSettings(settings: ReadonlyMap<number, number>): void {
    const output = this.#output;
    output.owesTableSize ||= settings.has(SETTING.HEADER_TABLE_SIZE);
    output.maxFrameBytes = Math.min(settings.get(SETTING.MAX_FRAME_SIZE) ?? output.maxFrameBytes, MAX_FRAME_BYTES);
    const more = (settings.get(SETTING.INITIAL_WINDOW_SIZE) ?? this.#callWindow) - this.#callWindow;
    this.#callWindow += more;
    for (const call of more === 0 ? [] : this.calls.values()) {
      call.window += more;
      if (call.window <= MAX_WINDOW) continue;
      throw new ConnectionFault(Fault.FLOW_CONTROL_ERROR, `the window of stream ${call.id} is too wide`);
    }
    output.frame(FrameType.SETTINGS, Flag.ACK, 0, Buffer.alloc(0));
    this.#goOn();
  }

  onPing(payload: Buffer, isAnswer: boolean): void {
    if (isAnswer) this.#pong?.();
    else this.#output.frame(FrameType.PING, Flag.ACK, 0, payload);
  }

  onWindowUpdate(id: number, more: number): void {
    if (id === 0) {
      this.#window += more;
      if (more === 0) throw new ConnectionFault(Fault.PROTOCOL_ERROR, 'WINDOW_UPDATE of 0 bytes');
      if (this.#window > MAX_WINDOW) throw new ConnectionFault(Fault.FLOW_CONTROL_ERROR, 'the window is too wide');
      this.#goOn();
      return;
    }
    this.#checkOpened('WINDOW_UPDATE', id);
    const call = this.calls.get(id);
    if (call === undefined) return;
    call.window += more;
    if (more === 0) this.#fail(call, Fault.PROTOCOL_ERROR);
    else if (call.window > MAX_WINDOW) this.#fail(call, Fault.FLOW_CONTROL_ERROR);
    else this.#pump(call);
  }

  #checkOpened(frame: string, id: number): void {
    if (id <= this.#highestId && id % 2 === 1) return;
    throw new ConnectionFault(Fault.PROTOCOL_ERROR, `${frame} on stream ${id}, which was never opened`);
  }

  /**
   * Resets a call because the client has made a mistake. It counts as a cancelled call. Otherwise a client could get
   * around the limit CANCELS by making mistakes.
   */
  #fail(call: GrpcCall, code: number): void {
    this.#reset(call.id, code);
    this.#giveUp(call);
  }

  #giveUp(call: GrpcCall): void {
    this.#cancel(call);
    if (!this.#cancels.allows()) throw new ConnectionFault(Fault.ENHANCE_YOUR_CALM, 'too many calls are cancelled');
  }

  #cancel(call: GrpcCall): void {
    this.#forget(call);
    call.cancel();
  }

  // Output

  get isConnected(): boolean {
    return !this.#socket.destroyed;
  }

  /** The number of bytes that the client has not read yet, across all its calls. */
  get unsentBytes(): number {
    return this.#waiting + this.#output.unsentBytes;
  }

  /** Changes whenever the client takes bytes. */
  get outputMark(): number {
    return this.#dataBytes + this.#output.unsentBytes;
  }

  get isBackedUp(): boolean {
    return this.unsentBytes > this.#options.budget.unsent.share(MAX_UNREAD_BYTES);
  }

  send(call: GrpcCall, frames: Uint8Array, length: number, status: StatusLine | undefined): void {
    if (this.calls.get(call.id) === undefined) return;
    if (status !== undefined) this.windows.release(call);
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
      this.#addWaiting(call, bytes.length);
    }
    call.last = status;
    this.#pump(call);
  }

  /** Sends as much of `bytes[0, length)` as there is room for, and returns how much that was. */
  #sendData(call: GrpcCall, bytes: Uint8Array, length: number): number {
    this.#output.expect(Math.min(length, this.#window, call.window));
    for (let at = 0; ;) {
      const count = Math.min(length - at, this.#window, call.window, this.#output.maxFrameBytes);
      if (count <= 0) return at;
      this.#output.frame(FrameType.DATA, 0, call.id, bytes, at, at + count);
      this.#dataBytes += count;
      this.#window -= count;
      call.window -= count;
      at += count;
    }
  }

  /** Sends what has waited for room in the windows, and then the status if the call has ended. */
  #pump(call: GrpcCall): void {
    while (call.waiting.length > 0) {
      const [bytes] = call.waiting as [Buffer];
      const count = this.#sendData(call, bytes, bytes.length);
      if (count === 0) return;
      this.#addWaiting(call, -count);
      if (count === bytes.length) freeBuffer(new Uint8Array(call.waiting.shift()!.buffer));
      else call.waiting[0] = bytes.subarray(count);
    }
    if (call.last === undefined) return;
    this.#output.trailers(call.id, call.last);
    this.#finish(call);
  }

  #addWaiting(call: GrpcCall, bytes: number): void {
    call.waitingBytes += bytes;
    this.#waiting += bytes;
    this.#options.budget.unsent.add(bytes);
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
    for (const id of this.#unended) this.#reset(id, Fault.NO_ERROR);
    this.#unended.clear();
  }

  #reset(id: number, code: number): void {
    this.#highestResetId = Math.max(this.#highestResetId, id);
    this.#output.reset(id, code);
  }

  #forget(call: GrpcCall): void {
    this.calls.delete(call.id);
    this.windows.release(call);
    if (call.waitingBytes > 0) this.#addWaiting(call, -call.waitingBytes);
    if (this.calls.size === 0) this.activeAt = this.#options.clock.monotonic();
    this.#endIfQuiet();
  }
}

/** Returns whether the bytes of a request so far contradict its content-length. gRPC clients don't send that header. */
function breaksLength({ headers, received }: GrpcCall, isLast: boolean): boolean {
  const declared = headers['content-length'];
  return declared !== undefined && (isLast ? received !== Number(declared) : received > Number(declared));
}

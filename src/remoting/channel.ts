// This is one connection, of a client or a server. It handles incoming frames in the buffer that they were read into, a
// limited number in each loop turn, and stops reading while the peer or the server can't keep up. channel-output.ts
// collects the output, and outgoing-requests.ts sends our own requests.

import type { Socket } from 'node:net';
import type { SlabPool } from '../common/index.ts';
import { attempt, errorText, GantryError, guarded, promised, reportBroken } from '../common/index.ts';
import { addressText, hostBytes, plainIp } from './address.ts';
import type { AnswerBody, AnswerMemory } from './answer-memory.ts';
import { ChannelOutput } from './channel-output.ts';
import { FLAG_RESPONSE, LANGUAGE_NAMES, LanguageCode, ResponseCode } from './codes.ts';
import { CHUNK_BYTES, type ConnectionHub, DEFAULT_LIMITS } from './connection-hub.ts';
import { keepAlive } from './dial.ts';
import type { Diversion, FrameHandler, ServedChannel } from './dispatcher.ts';
import { decodeFrame } from './frame.ts';
import { FrameReader, type FrameSink } from './frame-reader.ts';
import type { FrameWriter } from './frame-writer.ts';
import { InputBacklog } from './input-backlog.ts';
import { KeptBody } from './kept-body.ts';
import type { Reservation, ReservationHolder } from './memory-budget.ts';
import { OutgoingRequests, type RequestChannel, type RequestOptions } from './outgoing-requests.ts';
import { FIRST_OPAQUE, LAST_READ_FIELD } from './pending-calls.ts';
import type { Preamble } from './preamble.ts';
import { peerCertificateOf, TLS_HELLO, type Tls } from './tls.ts';
import { earlyCloseText } from './tls-failures.ts';
import { readTlsInto } from './tls-reads.ts';
import type {
  ChannelMeter,
  ExtFields,
  RemotingResponse,
  ReplacedListener,
  ResponseCallback,
  Traffic,
} from './types.ts';

/** A peer that does not end its side after we ended ours is cut off after this long. */
const LINGER_MS = 5_000;
/** The length of the turn is checked after this many requests, and after one of a size that may be a long list. */
const CHECKED_FRAMES = 16;
const LONG_FRAME_BYTES = 16 * 1024;

export interface ChannelOptions extends RequestOptions {
  socket: Socket;
  handler: FrameHandler;
  /** Looks at the first bytes of an accepted connection. */
  preamble?: Preamble | undefined;
  /** Decides whether an accepted connection is encrypted, by looking at the connection's first byte. */
  tls?: Tls | undefined;
  /** Sees each request before its handler does. */
  divert?: Diversion | undefined;
}

export class SocketChannel implements ServedChannel, RequestChannel {
  readonly id: number;
  readonly localAddress: string;
  /** The LanguageCode number of the last request frame. */
  languageCode: number = LanguageCode.JAVA;
  version = 0;
  readonly divert: Diversion | undefined;
  readonly #hub: ConnectionHub;
  #socket: Socket;
  readonly #handler: FrameHandler;
  readonly #reader: FrameReader;
  #output: ChannelOutput;
  #remoteAddress: string;
  #remoteHost: Uint8Array;
  #preamble: Preamble | undefined;
  /**
   * This stays set until the first byte after any PROXY header has arrived. That byte shows whether the client uses
   * TLS.
   */
  #tls: Tls | undefined;

  #open = true;
  #gone = false;
  #error: Error | undefined;
  /** Why the connection was taken for dead. */
  #silence: string | undefined;
  /** True once the peer has sent its last byte. */
  #inputEnded = false;
  /** True while the connection is being ended, when input is thrown away. */
  #discardsInput = false;
  /** The socket ends once the output has been written. */
  #endAfterFlush = false;
  /** Works like `#endAfterFlush`, but waits until all requests in flight have been answered. */
  #endWhenQuiet = false;
  #isShuttingDown = false;
  #lastOpaque = 0;
  #reading = true;
  readonly #backlog: InputBacklog;
  #inputQueued = false;
  /**
   * How long, in ms, back-pressure has kept the socket from being read. It is 0 if there was no such wait, or if the
   * pressure is over. The next read reports this time to its handlers, and resets it.
   */
  #waitedMs = 0;
  /** True while a handler has paused the input after its request. */
  #held = false;
  /**
   * The number of requests that a handler has put aside with `Request.hold`. They are answered even if the peer has
   * ended its side.
   */
  #waiting = 0;
  /** This many more frames may be handled in the hub's turn number `#turn`. */
  #framesLeft = 0;
  #turn = -1;
  #lastFrameBytes = 0;

  #outputQueued = false;
  #throttled = false;
  /** When bytes last arrived, or when we ended our side. Our own writes say nothing about the peer. */
  #activeAt: number;

  inFlight = 0;
  readonly requests: OutgoingRequests;
  readonly #closeListeners: Array<() => void> = [];
  readonly #sink: FrameSink = (buffer, start, end) => this.#frame(buffer, start, end);

  constructor(options: ChannelOptions) {
    const { hub, socket } = options;
    this.#hub = hub;
    this.#socket = socket;
    this.#handler = options.handler;
    this.#preamble = options.preamble;
    this.#tls = options.tls;
    this.divert = options.divert;
    this.requests = new OutgoingRequests(this, options);
    const holder: ReservationHolder = { granted: () => this.#queueInput(), evicted: (reason) => this.#fault(reason) };
    this.#reader = new FrameReader(hub.limits.frameLimit, hub.frameSlabs, (size) => hub.budget?.reserve(size, holder));
    this.#backlog = new InputBacklog(hub);
    this.#output = new ChannelOutput(hub, socket, () => this.#onTaken());
    const ip = plainIp(socket.remoteAddress ?? '0.0.0.0');
    this.#remoteAddress = addressText(ip, socket.remotePort ?? 0);
    this.#remoteHost = hostBytes(ip, socket.remotePort ?? 0);
    this.localAddress = addressText(plainIp(socket.localAddress ?? '0.0.0.0'), socket.localPort ?? 0);
    this.#activeAt = hub.clock.monotonic();
    this.id = hub.add(this);
    socket.setNoDelay(true);
    keepAlive(socket);
    socket.on('end', () => this.#onEnd());
    socket.on('error', (error) => this.#onError(error));
    socket.on('close', () => this.#onSocketClose());
  }

  get remoteAddress(): string {
    return this.#remoteAddress;
  }

  get remoteHost(): Uint8Array {
    return this.#remoteHost;
  }

  get peerCertificate(): ServedChannel['peerCertificate'] {
    return peerCertificateOf(this.#socket);
  }

  get isOpen(): boolean {
    return this.#open;
  }

  get language(): string {
    return LANGUAGE_NAMES[this.languageCode] ?? 'OTHER';
  }

  get traffic(): Traffic {
    return { bytesIn: this.#socket.bytesRead, bytesOut: this.#socket.bytesWritten + this.#output.directBytes };
  }

  get unsentBytes(): number {
    return this.#output.unsentBytes;
  }

  get isBackedUp(): boolean {
    return this.#output.isBackedUp;
  }

  get memory(): AnswerMemory | undefined {
    return this.#hub.budget?.unsent;
  }

  get answerLimit(): number {
    return this.#hub.limits.answerLimit ?? DEFAULT_LIMITS.frameLimit;
  }

  get sharesBodies(): boolean {
    return this.#output.sharesBodies;
  }

  get outputMark(): number {
    return this.#output.mark;
  }

  evict(reason: string): void {
    this.#fault(reason);
    this.destroy();
  }

  reserveOutput(bytes: number): void {
    this.#output.reserve(bytes);
    if (bytes < 0) this.#onTaken();
  }

  /** Returns the writer of this turn. Callers must write whole frames. */
  get output(): FrameWriter {
    this.#queueOutput();
    return this.#output.writer;
  }

  // Input

  /** Returns the buffer that the socket should read into next. */
  nextBuffer(): Buffer {
    return this.#hub.bufferFor(this, this.#lastFrameBytes);
  }

  /** Takes bytes that the socket has read. Returns false if the socket should read no more for now. */
  input(buffer: Buffer, length: number): boolean {
    this.#hub.beginRead(length);
    if (this.#discardsInput || !this.#open) return true;
    this.#hub.wake();
    this.#activeAt = this.#hub.now;
    this.requests.watch?.heard(this.#activeAt);
    this.#beginTurn();
    if (this.#backlog.bytes !== undefined) {
      this.#backlog.append(buffer.subarray(0, length));
      return false;
    }
    if (this.#stopped) {
      // A TLS socket delivers the rest of what it has decrypted, even after it was paused.
      this.#backlog.keep(buffer, 0, length);
      this.#reading = false;
      return false;
    }
    if (this.#preamble !== undefined) return this.#firstInput(buffer, length);
    if (this.#tls !== undefined) return this.#chooseTransport(this.#tls, buffer.subarray(0, length));
    if (this.#waitedMs === 0) this.#consume(buffer, 0, length);
    else this.#consumeLate(buffer, length);
    if (length >= CHUNK_BYTES && length === buffer.length) this.#queueInput();
    if (this.#inputQueued || this.#stopped) this.#reading = false;
    return this.#reading;
  }

  /**
   * Works like `#consume`, for the first bytes that are read after back-pressure has held the input for its full time
   * limit. The handlers learn through `hub.heldMs` how long these requests have waited.
   */
  #consumeLate(buffer: Buffer, length: number): void {
    this.#hub.heldMs = this.#waitedMs;
    this.#waitedMs = 0;
    try {
      this.#consume(buffer, 0, length);
    } finally {
      this.#hub.heldMs = 0;
    }
  }

  /** Continues in a new turn: first with the bytes that are left from the last read, then by reading the socket. */
  continueInput(): void {
    this.#inputQueued = false;
    if (!this.#open || this.#discardsInput || this.#stopped) return;
    // Bytes that are still in the socket have waited as long as those in the backlog.
    this.#waitedMs = this.#hub.heldMs;
    this.#beginTurn();
    if (this.#backlog.bytes !== undefined) {
      // The requests handled here need the turn-end callbacks too.
      this.#hub.wake();
      const { at, bytes } = this.#backlog;
      this.#backlog.bytes = undefined;
      this.#consume(bytes, at, bytes.length);
      if (this.#backlog.bytes !== bytes) this.#backlog.recycle();
      if (this.#backlog.bytes !== undefined || this.#stopped || !this.#open) return;
    }
    if (!this.#inputEnded) this.#resumeReading();
    else if (this.#waiting === 0) this.#endInput();
  }

  /** Whether reading is paused: the peer doesn't read its answers, a handler holds the input, or memory is short. */
  get #stopped(): boolean {
    return this.#throttled || this.#held || this.#reader.isWaiting;
  }

  /** Notes that a request waits to be handled again. */
  holdRequest(): void {
    this.#waiting++;
  }

  /**
   * Notes that a held request is handled or answered now. That may happen outside a read, so this method schedules the
   * end of a turn, which is when the broker writes its log.
   */
  releaseRequest(): void {
    this.#waiting--;
    this.#hub.wallClock = this.#hub.clock.now();
    this.#hub.wake();
    if (this.#inputEnded && this.#waiting === 0 && this.#open) this.#queueInput();
  }

  holdInput(): void {
    this.#held = true;
  }

  resumeInput(restMs = 0): void {
    if (!this.#held) return;
    if (restMs > 0 && this.#hub.isShared) {
      this.#hub.clock.after(restMs, () => this.resumeInput());
      return;
    }
    this.#held = false;
    if (this.#open && !this.#throttled) this.#queueInput();
    if (this.#endWhenQuiet) this.#queueOutput();
  }

  /** Keeps the current frame's body, `buffer[start, end)`, beyond the handler's call. */
  keepBody(buffer: Buffer, start: number, end: number): KeptBody {
    const bytes = buffer.subarray(start, end);
    if (this.#backlog.isReused(buffer)) return new KeptBody(Buffer.from(bytes), undefined, undefined);
    return new KeptBody(bytes, this.#reader.takeSlab(buffer), this.#hub.frameSlabs);
  }

  takeReservation(): Reservation | undefined {
    return this.#reader.takeReservation();
  }

  #beginTurn(): void {
    if (this.#turn === this.#hub.turn) return;
    this.#turn = this.#hub.turn;
    this.#framesLeft = this.#hub.beginTurn(this);
  }

  #firstInput(buffer: Buffer, length: number): boolean {
    const preamble = this.#preamble!;
    try {
      const bytes = preamble.take(buffer.subarray(0, length));
      if (bytes === undefined) return true;
      this.#preamble = undefined;
      if (preamble.peer !== undefined) {
        this.#remoteAddress = addressText(preamble.peer.ip, preamble.peer.port);
        this.#remoteHost = hostBytes(preamble.peer.ip, preamble.peer.port);
      }
      if (bytes.length > 0) return this.input(bytes, bytes.length);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#fault(error.message);
    }
    if (this.#inputQueued || this.#stopped) this.#reading = false;
    return this.#reading;
  }

  #chooseTransport(tls: Tls, bytes: Buffer): boolean {
    this.#tls = undefined;
    const refusal = tls.refusal(bytes[0]);
    if (refusal !== undefined) this.#fault(refusal);
    else if (bytes[0] !== TLS_HELLO) return this.input(bytes, bytes.length);
    else {
      this.#socket.removeAllListeners('data').pause().unshift(Buffer.from(bytes));
      tls.handshake(this.#socket, (secure) => this.#secured(secure));
    }
    return true;
  }

  /** Switches to the decrypted socket. The plain socket still reports the close. */
  #secured(socket: Socket): void {
    this.#socket = socket;
    const { meter } = this;
    this.#output = new ChannelOutput(this.#hub, socket, () => this.#onTaken());
    this.#output.meter = meter;
    socket.on('end', () => this.#onEnd());
    socket.on('error', (error) => this.#onError(error));
    const { chunk } = this.#hub;
    if (!readTlsInto(socket, chunk, (length) => this.input(chunk, length))) this.readData();
  }

  /** Takes input from the socket's 'data' events, for sockets without `onread`. */
  readData(): void {
    this.#socket.on('data', (data: Buffer) => {
      if (!this.input(data, data.length)) this.#socket.pause();
    });
  }

  get now(): number {
    return this.#hub.wallClock;
  }

  #consume(buffer: Buffer, start: number, end: number): void {
    this.#hub.wallClock = this.#hub.clock.now();
    let stopped = start;
    try {
      if (this.#framesLeft > 0) stopped = this.#reader.read(buffer, start, end, this.#sink);
    } catch (error) {
      if (reportBroken(this.#hub.failStop, error)) return this.destroy();
      if (!(error instanceof GantryError)) throw error;
      this.#fault(error.message);
      return;
    }
    if (!this.#open || this.#discardsInput) return;
    if (stopped === end) return;
    this.#backlog.keep(buffer, stopped, end);
    if (!this.#stopped) this.#queueInput();
  }

  /** Handles one frame. Returns false if the next frame must wait. */
  #frame(buffer: Buffer, start: number, end: number): boolean {
    const { header, layouts } = this.#hub;
    this.#lastFrameBytes = end - start;
    const bodyStart = decodeFrame(buffer, start, end, header, layouts);
    if ((header.flag & FLAG_RESPONSE) !== 0) {
      this.requests.pending.answer(header, buffer, bodyStart, end);
    } else {
      this.languageCode = header.languageCode;
      this.version = header.version;
      this.#lastOpaque = header.opaque;
      this.#handler(this, header, buffer, bodyStart, end);
    }
    header.release();
    if (this.#output.isBackedUp) this.#throttled = true;
    const isChecked = this.#framesLeft % CHECKED_FRAMES === 0 || end - start >= LONG_FRAME_BYTES;
    if (isChecked && this.#hub.isTurnLong) this.#framesLeft = 0;
    return --this.#framesLeft > 0 && !this.#stopped && this.#open && !this.#discardsInput;
  }

  #queueInput(): void {
    if (this.#inputQueued) return;
    this.#inputQueued = true;
    this.#hub.queueInput(this);
  }

  #resumeReading(): void {
    if (this.#reading || !this.#open) return;
    this.#reading = true;
    this.#socket.resume();
  }

  #onEnd(): void {
    this.#inputEnded = true;
    if (!this.#open) return;
    if (this.#backlog.bytes === undefined && !this.#stopped && this.#waiting === 0) this.#endInput();
  }

  /** Called when all of the peer's input is handled. This turn's responses are still sent. */
  #endInput(): void {
    if (!this.#hub.mayEnd()) return this.#queueInput();
    const carried = this.#preamble?.carried ?? this.#reader.carried;
    if (carried > 0) {
      const expected = this.#reader.expected;
      this.#fault(`it ended in the middle of a frame, after ${carried} ${expected > 0 ? `of ${expected} ` : ''}bytes`);
      return;
    }
    this.#endAfterFlush = true;
    this.#queueOutput();
  }

  // Output

  send(bytes: Uint8Array, answered = 0, slab?: Buffer): void {
    this.inFlight -= answered;
    if (this.#open) {
      this.#queueOutput();
      this.#output.send(bytes, slab);
    } else if (slab !== undefined) this.#hub.slabs.give(slab);
  }

  sendWithBody(head: Uint8Array, body: AnswerBody): void {
    this.send(head, 1);
    if (this.#open) this.#output.sendBody(body);
  }

  sendAll(writer: FrameWriter, answered: number): void {
    this.inFlight -= answered;
    if (this.#open) {
      this.#queueOutput();
      this.#output.sendAll(writer);
    } else writer.recycle();
  }

  get meter(): ChannelMeter | undefined {
    return this.#output.meter;
  }

  measure(meter: ChannelMeter): void {
    this.#output.meter = meter;
  }

  get slabs(): SlabPool {
    return this.#hub.slabs;
  }

  drop(count: number): void {
    this.inFlight -= count;
    if (this.#endWhenQuiet) this.#queueOutput();
    this.#hub.watcher?.();
  }

  /** Sends one response frame. */
  respond(
    code: number,
    opaque: number,
    remark: string | null | undefined,
    ext: ExtFields | null | undefined,
    body: Uint8Array | null | undefined,
  ): void {
    if (this.#open) this.writeFrame(code, opaque, FLAG_RESPONSE, remark, ext, body);
  }

  writeFrame(
    code: number,
    opaque: number,
    flag: number,
    remark: string | null | undefined,
    ext: ExtFields | null | undefined,
    body: Uint8Array | null | undefined,
  ): void {
    const writer = this.output;
    writer.begin(code, opaque, flag);
    if (ext) writer.fields(ext);
    writer.endHeader(remark);
    this.#output.endFrame(body);
  }

  #queueOutput(): void {
    if (this.#outputQueued || this.#gone) return;
    this.#outputQueued = true;
    this.#hub.queueOutput(this);
  }

  /** Writes the turn's output in one piece. */
  flush(): void {
    this.#outputQueued = false;
    try {
      if (this.#output.flush(!this.#gone && !this.#socket.destroyed) && this.#output.isBackedUp) this.#throttle();
    } catch (error) {
      // A broken invariant ends only this connection. The error must not be rethrown: this method may run inside the
      // read callback of another socket, and the hub flushes other connections after this one.
      if (!reportBroken(this.#hub.failStop, error)) throw error;
      this.destroy();
    }
    const isQuiet = this.inFlight === 0 && this.#backlog.bytes === undefined && !this.#held;
    if (!this.#open || !(this.#endAfterFlush || (this.#endWhenQuiet && isQuiet))) return;
    if (this.#isShuttingDown && this.#lastOpaque > FIRST_OPAQUE) this.#endWithLastRead();
    else this.#endSocket();
  }

  /** Like HTTP/2's GOAWAY, this lets our own client repeat the requests that cross the end of the connection. */
  #endWithLastRead(): void {
    this.#isShuttingDown = false;
    this.writeFrame(
      ResponseCode.GO_AWAY,
      FIRST_OPAQUE,
      FLAG_RESPONSE,
      null,
      { [LAST_READ_FIELD]: this.#lastOpaque },
      null,
    );
    this.flush();
  }

  /** Ends our side. Further input is discarded until the peer ends its side too. */
  #endSocket(): void {
    this.#discardsInput = true;
    this.#backlog.bytes = undefined;
    this.#resumeReading();
    this.#open = false;
    this.#activeAt = this.#hub.now;
    this.requests.watch?.stop();
    this.#socket.end();
    this.#hub.watcher?.();
  }

  /** Called when a write has completed or failed, or when `reserveOutput` has released bytes. */
  #onTaken(): void {
    this.#hub.watcher?.();
    if (this.#throttled && this.#open && this.#output.hasDrained) {
      this.#throttled = false;
      if (!this.#held) this.#queueInput();
    }
  }

  #throttle(): void {
    this.#throttled = true;
    if (!this.#reading) return;
    this.#reading = false;
    this.#socket.pause();
  }

  // Our own requests

  sendOneway(code: number, ext?: ExtFields | null, body?: Uint8Array | null): void {
    this.requests.sendOneway(code, ext, body);
  }

  invoke(code: number, ext: ExtFields | null, body: Uint8Array | null, timeoutMs: number): Promise<RemotingResponse> {
    return promised((done) => this.request(code, ext, body, timeoutMs, done));
  }

  request(
    code: number,
    ext: ExtFields | null,
    body: Uint8Array | null,
    timeoutMs: number,
    done: ResponseCallback,
  ): void {
    this.requests.request(code, ext, body, timeoutMs, done);
  }

  get isUnreachable(): boolean {
    return this.requests.isUnreachable;
  }

  onReplaced(fn: ReplacedListener): void {
    this.requests.replacedListeners.push(fn);
  }

  // The end

  close(reason: string): void {
    if (!this.#open) return;
    this.#hub.logger.info(`closing the connection of ${this.#remoteAddress}: ${reason}`, { peer: this.#remoteAddress });
    this.destroy();
  }

  /**
   * Closes a connection that carries nothing any more. A reset discards its unsent bytes, which the system would
   * otherwise deliver when the network returns, long after their requests have failed. Node offers none for TLS.
   */
  giveUp(reason: string): void {
    if (!this.#open) return;
    this.#silence = reason;
    if (!('encrypted' in this.#socket)) attempt(() => this.#socket.resetAndDestroy());
    this.close(reason);
  }

  onClose(fn: () => void): void {
    if (this.#gone) fn();
    else this.#closeListeners.push(fn);
  }

  /** Ends the connection once the output has gone; what still comes in is thrown away. */
  end(): void {
    if (!this.#open) return;
    this.#discardsInput = true;
    this.#backlog.bytes = undefined;
    this.#endAfterFlush = true;
    this.#queueOutput();
    this.#resumeReading();
  }

  /** Keeps serving until no request is in flight, then ends the connection. That loses the fewest requests. */
  endWhenQuiet(isShuttingDown = false): void {
    this.#isShuttingDown = isShuttingDown;
    this.#endWhenQuiet = true;
    this.#queueOutput();
  }

  /** Closes the connection immediately, and logs nothing. */
  destroy(): void {
    this.#open = false;
    this.#backlog.bytes = undefined;
    this.#socket.destroy();
  }

  sweep(now: number): void {
    const { limits } = this.#hub;
    const { unsent } = this.#output;
    if (unsent > 0) {
      // A peer whose output waits is not read from, so it is judged by what it takes.
      if (this.#throttled) this.#activeAt = now;
      if (!this.#output.isStalled(now)) return;
      this.#fault(`it took none of ${unsent} bytes for ${limits.stallMs / 1000} s`);
      this.destroy();
    } else if (!this.#open) {
      if (now - this.#activeAt >= LINGER_MS) this.destroy();
    } else if (now - this.#activeAt >= limits.idleMs && !(this.requests.watch && this.requests.pending.size > 0)) {
      this.close(`idle for ${limits.idleMs / 1000} s`);
    }
  }

  #fault(reason: string): void {
    if (!this.#open) return;
    this.#hub.complain(this.#remoteAddress, reason);
    this.destroy();
  }

  #onError(error: Error): void {
    this.#error ??= error;
    this.#hub.logger.debug(`the connection of ${this.#remoteAddress} broke: ${errorText(error)}`);
    this.destroy();
  }

  #onSocketClose(): void {
    if (this.#gone) return;
    this.#open = false;
    this.#gone = true;
    this.#output.abandon();
    guarded(this.#hub.failStop, () => this.#reader.abandon())();
    this.requests.watch?.stop();
    this.requests.pending.fail(this.#silence ?? earlyCloseText(this.#socket, this.#error));
    this.#hub.cleanUp(() => {
      for (const fn of this.#closeListeners.splice(0)) fn();
      this.#hub.remove(this);
    });
  }
}

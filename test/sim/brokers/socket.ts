// One end of a simulated TCP connection, with as much of Node's interface as the product uses. It has Linux's timing:
// what is dropped is retransmitted after ever longer waits, and the connection fails only after a quarter of an hour.
// A socket takes only so many bytes that its peer has not read. The rest stays in the writer's buffers.

import { EventEmitter } from 'node:events';
import type { OnReadOpts } from 'node:net';
import type { Timer } from '../../../src/common/index.ts';
import type { Process, Timeline } from './timeline.ts';

const FIRST_RETRY_MS = 200;
const FIRST_SYN_RETRY_MS = 1000;
const MAX_RETRY_MS = 120_000;
const MAX_RETRIES = 15;
/** Node sets these with `setKeepAlive`. */
const PROBE_MS = 1000;
const MAX_PROBES = 10;

/** A process, and the address of its machine. */
export interface Endpoint {
  readonly ip: string;
  readonly process: Process;
}

/** What a socket needs of the network. */
export interface Wires {
  readonly time: Timeline;
  readonly sockets: Set<SimulatedSocket>;
  /** A socket is full when its peer has yet to read this many bytes. */
  readonly socketBytes: number;
  /** Returns whether a packet gets through now. */
  passes(fromIp: string, toIp: string, port: number): boolean;
  /** Returns when a packet arrives that is sent now, and can't overtake one that arrives at `earliest`. */
  arrival(fromIp: string, toIp: string, bytes: number, earliest: number): number;
  /** Returns where a write is split into two segments, or 0. */
  splitOf(length: number): number;
  /** Returns the other end of a new connection, unless nobody listens. */
  accept(socket: SimulatedSocket): SimulatedSocket | undefined;
}

type Segment = Buffer | 'SYN' | 'SYN-ACK' | 'FIN';
type Written = (error?: Error) => void;

export function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

export class SimulatedSocket extends EventEmitter {
  readonly process: Process;
  readonly localAddress: string;
  readonly localPort: number;
  readonly remoteAddress: string;
  readonly remotePort: number;
  bytesRead = 0;
  bytesWritten = 0;
  writableLength = 0;
  destroyed = false;
  writableEnded = false;
  peer: SimulatedSocket | undefined;
  isForgotten = false;
  readonly #wires: Wires;
  readonly #onread: OnReadOpts | undefined;
  /** The writes that the kernel has not taken. They are not copied, so a writer that reuses its buffer is noticed. */
  readonly #unwritten: Array<{ bytes: Uint8Array; done: Written | undefined }> = [];
  /** The segments that wait for a retransmission. */
  readonly #dropped: Segment[] = [];
  readonly #unread: Array<Buffer | 'FIN'> = [];
  readonly #putBack: Buffer[] = [];
  /** The bytes that the kernel has taken, and the peer has not read. */
  #unreadByPeer = 0;
  #lastArrival = 0;
  #heardAt: number;
  #retries = 0;
  #retry: Timer | undefined;
  #keepAlive: Timer | undefined;
  #connected: (() => void) | undefined;
  #unpipe: (() => void) | undefined;
  #isOpen = false;
  #isPaused = false;
  #isReadDue = false;
  #isBroken = false;
  #hasSentEnd = false;
  #hasPeerEnded = false;

  constructor(wires: Wires, local: Endpoint, port: number, to: { ip: string; port: number }, onread?: OnReadOpts) {
    super();
    this.#wires = wires;
    this.process = local.process;
    this.localAddress = local.ip;
    this.localPort = port;
    this.remoteAddress = to.ip;
    this.remotePort = to.port;
    this.#onread = onread;
    this.#heardAt = wires.time.elapsed;
    wires.sockets.add(this);
  }

  write(bytes: Uint8Array, done?: Written): boolean {
    if (this.destroyed || this.writableEnded || !this.process.isAlive) {
      if (done !== undefined) this.process.after(0, () => done(systemError('EPIPE')));
      return false;
    }
    this.bytesWritten += bytes.length;
    this.writableLength += bytes.length;
    this.#unwritten.push({ bytes, done });
    this.#takeWrites();
    return this.writableLength === 0;
  }

  end(): this {
    this.writableEnded = true;
    if (!this.destroyed) this.#takeWrites();
    return this;
  }

  destroy(): this {
    if (this.destroyed) return this;
    for (const { done } of this.#unwritten) if (done) this.process.after(0, () => done(systemError('ECANCELED')));
    this.vanish(!this.process.isAlive);
    this.process.after(0, () => this.emit('close'));
    return this;
  }

  resetAndDestroy(): this {
    if (!this.destroyed) this.#sendReset();
    this.#giveUp();
    return this.destroy();
  }

  pause(): this {
    this.#isPaused = true;
    return this;
  }

  resume(): this {
    this.#isPaused = false;
    this.#readSoon();
    return this;
  }

  destroySoon(): void {
    this.write(Buffer.alloc(0), () => this.destroy());
  }

  /** Unlike Node's, it does not pause for a full target. */
  pipe(target: SimulatedSocket): SimulatedSocket {
    const write = (bytes: Buffer): void => void target.write(bytes);
    const end = (): void => void target.end();
    this.#unpipe = () => this.off('data', write).off('end', end);
    this.on('data', write).on('end', end).resume();
    return target;
  }

  unpipe(): this {
    this.#unpipe?.();
    return this;
  }

  /** Puts bytes back that were read. */
  unshift(bytes: Buffer): void {
    this.#putBack.unshift(bytes);
    this.#readSoon();
  }

  setKeepAlive(isOn = false, idleMs = 0): this {
    this.#keepAlive?.cancel();
    // The kernel counts whole seconds, and its default is two hours.
    if (isOn && idleMs >= 1000) this.#probeAfter(idleMs, idleMs, 0);
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  cork(): void {}

  uncork(): void {}

  // --- For the network

  /** For how long no packet has arrived at either end. */
  get idleMs(): number {
    return this.#wires.time.elapsed - Math.max(this.#heardAt, this.peer === undefined ? 0 : this.peer.#heardAt);
  }

  touches(ip: string): boolean {
    return this.localAddress === ip || this.remoteAddress === ip;
  }

  connect(connected: () => void): void {
    this.#connected = connected;
    this.#send('SYN');
  }

  /** Called once the process has set its listeners. */
  open(): void {
    this.#isOpen = true;
    this.#readSoon();
  }

  /** Closes this end without an event. Unless that is silent, the kernel still delivers what it has taken. */
  vanish(isSilent: boolean): void {
    this.destroyed = true;
    this.#unwritten.length = 0;
    this.writableLength = 0;
    this.#keepAlive?.cancel();
    if (isSilent || this.peer === undefined) this.#giveUp();
    else this.#sendEnd();
    if (this.#dropped.length === 0) this.#wires.sockets.delete(this);
  }

  break(): void {
    this.#unread.length = 0;
    this.#fail('ECONNRESET');
  }

  forget(): void {
    if (this.peer === undefined) return;
    this.isForgotten = true;
    this.peer.isForgotten = true;
  }

  retransmit(): void {
    if (this.#dropped.length === 0) return;
    this.#retry?.cancel();
    if (!this.#getsThrough()) return this.#retryLater();
    this.#retries = 0;
    for (const segment of this.#dropped.splice(0)) this.#carry(segment);
    if (this.destroyed) this.#wires.sockets.delete(this);
  }

  // --- Sending

  #takeWrites(): void {
    if (this.peer === undefined) return;
    for (let [first] = this.#unwritten; first !== undefined; [first] = this.#unwritten) {
      const room = this.#wires.socketBytes - this.#unreadByPeer;
      if (room <= 0) return;
      const copy = Buffer.from(room < first.bytes.length ? first.bytes.subarray(0, room) : first.bytes);
      this.#unreadByPeer += copy.length;
      this.writableLength -= copy.length;
      const split = this.#wires.splitOf(copy.length);
      if (split > 0) this.#send(copy.subarray(0, split));
      this.#send(split > 0 ? copy.subarray(split) : copy);
      if (copy.length < first.bytes.length) first.bytes = first.bytes.subarray(room);
      else if (this.#unwritten.shift()!.done !== undefined) this.process.after(0, first.done!);
    }
    if (!this.writableEnded) return;
    this.#sendEnd();
    if (this.#hasPeerEnded) this.destroy();
  }

  #sendEnd(): void {
    if (!this.#hasSentEnd) this.#send('FIN');
    this.#hasSentEnd = true;
  }

  #send(segment: Segment): void {
    if (this.#isBroken) return;
    if (this.#dropped.length === 0 && this.#getsThrough()) this.#carry(segment);
    else this.#drop(segment);
  }

  #drop(segment: Segment): void {
    if (this.#dropped.push(segment) === 1) this.#retryLater();
  }

  #retryLater(): void {
    if (this.#retries === MAX_RETRIES) return this.#fail('ETIMEDOUT');
    const firstMs =
      typeof this.#dropped[0] === 'string' && this.#dropped[0] !== 'FIN' ? FIRST_SYN_RETRY_MS : FIRST_RETRY_MS;
    this.#retry = this.#wires.time.after(Math.min(firstMs * 2 ** this.#retries++, MAX_RETRY_MS), () =>
      this.retransmit(),
    );
  }

  #getsThrough(): boolean {
    return !this.isForgotten && this.#wires.passes(this.localAddress, this.remoteAddress, this.remotePort);
  }

  #getsBack(): boolean {
    return !this.isForgotten && this.#wires.passes(this.remoteAddress, this.localAddress, this.localPort);
  }

  #carry(segment: Segment): void {
    this.#travel(typeof segment === 'string' ? 0 : segment.length, () => this.#arrived(segment));
  }

  #travel(bytes: number, arrive: () => void): void {
    const wires = this.#wires;
    this.#lastArrival = wires.arrival(this.localAddress, this.remoteAddress, bytes, this.#lastArrival);
    wires.time.after(this.#lastArrival - wires.time.elapsed, arrive);
  }

  /** A reset is not retransmitted. */
  #sendReset(): void {
    const { peer } = this;
    if (peer !== undefined && this.#getsThrough()) this.#travel(0, () => peer.#fail('ECONNRESET'));
  }

  /** A segment of this end has reached the peer's machine. */
  #arrived(segment: Segment): void {
    if (segment === 'SYN' && this.#isBroken) return;
    const peer = segment === 'SYN' ? this.#wires.accept(this) : this.peer;
    if (peer === undefined || peer.destroyed) {
      if (this.destroyed || this.#isBroken) return;
      // The peer's kernel answers with a reset, if it has power and gets through.
      if (!this.#getsThrough() || !this.#getsBack()) this.#drop(segment);
      else this.#wires.time.after(0.5, () => this.#fail(peer === undefined ? 'ECONNREFUSED' : 'ECONNRESET'));
    } else if (segment === 'SYN') {
      peer.peer = this;
      peer.#send('SYN-ACK');
    } else if (segment === 'SYN-ACK') peer.#established(this);
    else peer.#receive(segment);
  }

  #probeAfter(ms: number, idleMs: number, unanswered: number): void {
    this.#keepAlive = this.#wires.time.after(ms, () => {
      const silentMs = this.#wires.time.elapsed - this.#heardAt;
      // While data waits for its retransmission, the kernel sends no probe.
      if (this.peer === undefined || this.#dropped.length > 0) return this.#probeAfter(idleMs, idleMs, 0);
      if (silentMs < idleMs - 1) return this.#probeAfter(idleMs - silentMs, idleMs, 0);
      if (unanswered === MAX_PROBES) return this.#fail('ETIMEDOUT');
      if (!this.#getsThrough() || !this.#getsBack()) return this.#probeAfter(PROBE_MS, idleMs, unanswered + 1);
      if (this.peer.destroyed) return this.#fail('ECONNRESET');
      this.#heardAt = this.#wires.time.elapsed;
      this.#probeAfter(idleMs, idleMs, 0);
    });
  }

  /** Sends and receives nothing any more. */
  #giveUp(): void {
    this.#isBroken = true;
    this.#dropped.length = 0;
    this.#retry?.cancel();
    if (this.destroyed) this.#wires.sockets.delete(this);
  }

  #fail(code: string): void {
    this.#giveUp();
    this.process.after(0, () => {
      if (this.destroyed) return;
      // Between `accept` and the first listener, a real process runs no other callback.
      if (this.listenerCount('error') > 0) this.emit('error', systemError(code));
      this.destroy();
    });
  }

  // --- Receiving

  #established(peer: SimulatedSocket): void {
    this.peer = peer;
    this.process.after(0, () => {
      if (this.destroyed) return;
      this.#takeWrites();
      this.emit('connect');
      this.#connected?.();
      this.open();
    });
  }

  #receive(segment: Buffer | 'FIN'): void {
    if (this.#isBroken) return;
    this.#heardAt = this.#wires.time.elapsed;
    this.#unread.push(segment);
    this.#readSoon();
  }

  #readSoon(): void {
    if (this.#isReadDue || !this.#isOpen || this.#isPaused || this.#unread.length + this.#putBack.length === 0) return;
    this.#isReadDue = true;
    this.process.after(0, () => {
      this.#isReadDue = false;
      const before = this.bytesRead;
      while (!this.destroyed && !this.#isPaused && this.#putBack.length > 0) this.emit('data', this.#putBack.shift());
      while (!this.destroyed && !this.#isPaused && this.#unread.length > 0) this.#read(this.#unread.shift()!);
      this.peer!.#makeRoom(this.bytesRead - before);
    });
  }

  #makeRoom(bytes: number): void {
    this.#unreadByPeer -= bytes;
    if (this.#unwritten.length > 0) this.process.after(0.5, () => this.destroyed || this.#takeWrites());
  }

  #read(segment: Buffer | 'FIN'): void {
    if (segment === 'FIN') {
      this.#hasPeerEnded = true;
      this.emit('end');
      if (this.#hasSentEnd) this.destroy();
    } else if (this.#onread === undefined) {
      this.bytesRead += segment.length;
      this.emit('data', segment);
    } else {
      const buffer = this.#onread.buffer as Uint8Array;
      const length = segment.copy(buffer);
      this.bytesRead += length;
      if (length < segment.length) this.#unread.unshift(segment.subarray(length));
      if (!this.#onread.callback(length, buffer)) this.#isPaused = true;
    }
  }
}

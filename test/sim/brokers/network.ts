// Simulates TCP between hosts. A connection delivers its bytes in order, or breaks. While a link is blocked, its bytes
// wait, as they do for a retransmission. The sockets have as much of Node's interface as the product uses.

import { EventEmitter } from 'node:events';
import type { OnReadOpts, Server, Socket } from 'node:net';
import type { Random } from '../../../src/common/index.ts';
import type { Network } from '../../../src/remoting/index.ts';
import type { Process, Timeline } from './timeline.ts';

const FIRST_EPHEMERAL_PORT = 32_768;

/** A process, and the address of its host. */
interface Endpoint {
  readonly ip: string;
  readonly process: Process;
}

type Segment = Buffer | 'FIN' | 'RST';

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

export class SimulatedNetwork {
  readonly time: Timeline;
  readonly sockets: Set<SimulatedSocket> = new Set();
  /** While this is set, some segments are slow or arrive in two parts. */
  isRough = false;
  readonly #random: Random;
  readonly #listeners = new Map<string, Endpoint & { accept: (socket: Socket) => void }>();
  readonly #blockedUntil = new Map<string, number>();
  /** The hosts without power, each with what is to happen once it is back. */
  readonly #silent = new Map<string, Array<() => void>>();
  #lastPort = FIRST_EPHEMERAL_PORT;

  constructor(time: Timeline, random: Random) {
    this.time = time;
    this.#random = random;
  }

  /** Returns the network as one process sees it. */
  of(local: Endpoint): Network {
    return {
      createServer: (_options, accept) => this.#createServer(local, accept),
      dial: ({ host = '', port, onread }, _tls, connected) => {
        const socket = new SimulatedSocket(this, local, ++this.#lastPort, host, port, onread);
        this.#connect(socket, connected);
        return socket as unknown as Socket;
      },
    };
  }

  /** Holds back what `from` sends to `to` for `ms`, or only what it sends to one port. */
  block(from: string, to: string, ms: number, port?: number): void {
    const link = `${from}>${to}${port === undefined ? '' : `:${port}`}`;
    this.#blockedUntil.set(link, Math.max(this.#blockedUntil.get(link) ?? 0, this.time.elapsed + ms));
  }

  /** Breaks all connections of a host. What is on its way is lost. */
  reset(ip: string): void {
    for (const socket of [...this.sockets])
      if (socket.localAddress === ip || socket.remoteAddress === ip) socket.break();
  }

  /** Resets the connections whose other end has vanished in a power cut, as the next heartbeat would. */
  resetHalfOpen(): void {
    for (const socket of [...this.sockets]) if (socket.peer?.destroyed) socket.break();
  }

  /** Closes the ports and connections of a process that has ended. After a power cut, its peers are told nothing. */
  release(process: Process, isSilent: boolean): void {
    for (const [address, listener] of this.#listeners)
      if (listener.process === process) this.#listeners.delete(address);
    for (const socket of [...this.sockets]) if (socket.process === process) socket.vanish(isSilent);
  }

  powerOff(ip: string): void {
    if (!this.#silent.has(ip)) this.#silent.set(ip, []);
  }

  powerOn(ip: string): void {
    const waiting = this.#silent.get(ip) ?? [];
    this.#silent.delete(ip);
    for (const arrive of waiting) this.time.after(this.#random.int(500), arrive);
  }

  /** Calls `arrive` when a packet has reached `to`, and not before `earliest`. Returns when that will be. */
  carry(from: string, to: string, earliest: number, arrive: () => void, port = 0): number {
    const { elapsed } = this.time;
    const delay = this.isRough && this.#random.int(40) === 0 ? this.#random.int(120) : 0.2 + this.#random.fraction();
    const link = `${from}>${to}`;
    const blocked = Math.max(this.#blockedUntil.get(link) ?? 0, this.#blockedUntil.get(`${link}:${port}`) ?? 0);
    const at = Math.max(earliest + 0.001, Math.max(elapsed, blocked) + delay);
    this.time.after(at - elapsed, () => {
      const waiting = this.#silent.get(to);
      if (waiting === undefined) arrive();
      else waiting.push(arrive);
    });
    return at;
  }

  /** Returns where a write is split into two segments, or 0. */
  splitOf(length: number): number {
    return this.isRough && this.#random.int(8) === 0 ? this.#random.int(length) : 0;
  }

  #createServer(local: Endpoint, accept: (socket: Socket) => void): Server {
    let port = 0;
    const server = Object.assign(new EventEmitter(), {
      listening: false,
      address: () => ({ port }),
      listen: (where: number | { port: number }, ...rest: unknown[]) => {
        port = (typeof where === 'number' ? where : where.port) || ++this.#lastPort;
        const address = `${local.ip}:${port}`;
        if (this.#listeners.has(address)) local.process.after(0, () => server.emit('error', systemError('EADDRINUSE')));
        else {
          this.#listeners.set(address, { ...local, accept });
          server.listening = true;
          local.process.after(0, rest.at(-1) as () => void);
        }
      },
      close: (done?: () => void) => {
        if (server.listening) this.#listeners.delete(`${local.ip}:${port}`);
        server.listening = false;
        if (done !== undefined) local.process.after(0, done);
      },
    });
    return server as unknown as Server;
  }

  #connect(socket: SimulatedSocket, connected: () => void): void {
    const { localAddress: from, localPort, remoteAddress: to, remotePort } = socket;
    this.carry(from, to, 0, () => {
      if (socket.destroyed) return;
      const listener = this.#listeners.get(`${to}:${remotePort}`);
      if (listener === undefined) return void this.carry(to, from, 0, () => socket.fail('ECONNREFUSED'));
      // The kernel accepts a connection even while its process is paused.
      const accepted = new SimulatedSocket(this, listener, remotePort, from, localPort, undefined);
      accepted.peer = socket;
      listener.process.after(0, () => {
        listener.accept(accepted as unknown as Socket);
        accepted.open();
      });
      accepted.lastArrival = this.carry(to, from, 0, () => {
        socket.connectTo(accepted);
        socket.process.after(0, () => {
          if (socket.destroyed) return;
          connected();
          socket.open();
        });
      });
    });
  }
}

class SimulatedSocket extends EventEmitter {
  readonly process: Process;
  readonly localAddress: string;
  readonly localPort: number;
  readonly remoteAddress: string;
  readonly remotePort: number;
  readonly writableLength = 0;
  destroyed = false;
  writableEnded = false;
  peer: SimulatedSocket | undefined;
  /** When the last segment that this end has sent arrives. */
  lastArrival = 0;
  readonly #network: SimulatedNetwork;
  readonly #onread: OnReadOpts | undefined;
  readonly #unsent: Segment[] = [];
  readonly #unread: Array<Buffer | 'FIN'> = [];
  #isOpen = false;
  #isPaused = false;
  #isReadDue = false;
  #isBroken = false;
  #hasPeerEnded = false;

  constructor(
    network: SimulatedNetwork,
    local: Endpoint,
    port: number,
    remoteAddress: string,
    remotePort: number,
    onread: OnReadOpts | undefined,
  ) {
    super();
    this.#network = network;
    this.process = local.process;
    this.localAddress = local.ip;
    this.localPort = port;
    this.remoteAddress = remoteAddress;
    this.remotePort = remotePort;
    this.#onread = onread;
    network.sockets.add(this);
  }

  write(bytes: Uint8Array, done?: () => void): boolean {
    if (!this.destroyed && !this.writableEnded && this.process.isAlive) {
      const copy = Buffer.from(bytes);
      const split = this.#network.splitOf(copy.length);
      if (split > 0) this.#send(copy.subarray(0, split));
      this.#send(split > 0 ? copy.subarray(split) : copy);
    }
    if (done !== undefined) this.process.after(0, done);
    return true;
  }

  end(): this {
    if (!this.destroyed && !this.writableEnded) this.#send('FIN');
    this.writableEnded = true;
    return this.#hasPeerEnded ? this.destroy() : this;
  }

  destroy(): this {
    if (this.destroyed) return this;
    this.vanish(!this.process.isAlive);
    this.process.after(0, () => this.emit('close'));
    return this;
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

  unshift(bytes: Buffer): void {
    if (bytes.length > 0) this.#unread.unshift(bytes);
  }

  setNoDelay(): this {
    return this;
  }

  cork(): void {}

  uncork(): void {}

  // --- For the network

  connectTo(peer: SimulatedSocket): void {
    this.peer = peer;
    if (this.#isBroken) peer.break();
    for (const segment of this.#unsent.splice(0)) this.#send(segment);
  }

  /** Called once the process has set its listeners. */
  open(): void {
    this.#isOpen = true;
    this.#readSoon();
  }

  /** Closes this end without an event. */
  vanish(isSilent: boolean): void {
    if (!isSilent && !this.writableEnded) this.#send('FIN');
    this.destroyed = true;
    this.#network.sockets.delete(this);
  }

  break(): void {
    this.#isBroken = true;
    this.#unread.length = 0;
    this.fail('ECONNRESET');
  }

  fail(code: string): void {
    this.process.after(0, () => {
      if (this.destroyed) return;
      // Between `accept` and the first listener, a real process runs no other callback.
      if (this.listenerCount('error') > 0) this.emit('error', systemError(code));
      this.destroy();
    });
  }

  #send(segment: Segment): void {
    const { peer } = this;
    if (peer === undefined) return void this.#unsent.push(segment);
    const arrive = (): void => peer.#receive(segment);
    this.lastArrival = this.#network.carry(
      this.localAddress,
      this.remoteAddress,
      this.lastArrival,
      arrive,
      this.remotePort,
    );
  }

  #receive(segment: Segment): void {
    if (this.#isBroken) return;
    if (segment === 'RST') this.fail('ECONNRESET');
    else if (this.destroyed) this.#send('RST');
    else {
      this.#unread.push(segment);
      this.#readSoon();
    }
  }

  #readSoon(): void {
    if (this.#isReadDue || !this.#isOpen || this.#isPaused || this.#unread.length === 0) return;
    this.#isReadDue = true;
    this.process.after(0, () => {
      this.#isReadDue = false;
      while (!this.destroyed && !this.#isPaused && this.#unread.length > 0) this.#read(this.#unread.shift()!);
    });
  }

  #read(segment: Buffer | 'FIN'): void {
    if (segment === 'FIN') {
      this.#hasPeerEnded = true;
      this.emit('end');
      if (this.writableEnded) this.destroy();
    } else if (this.#onread === undefined) this.emit('data', segment);
    else {
      const buffer = this.#onread.buffer as Uint8Array;
      const length = segment.copy(buffer);
      this.unshift(segment.subarray(length));
      if (!this.#onread.callback(length, buffer)) this.#isPaused = true;
    }
  }
}

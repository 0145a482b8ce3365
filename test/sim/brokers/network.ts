// Simulates the network between machines: names, addresses, ports, and links that are slow or drop packets. Nobody is
// told of a drop. socket.ts has the ends of a TCP connection.
//
// The faults:
//
// - a partition: all is dropped in one direction of a link, between two machines, or around a machine. With three
//   controllers, a machine has a broker, a name server and a controller, as in `gantry cluster init`.
// - silent connections: one connection, all of a machine, or all idle ones carry nothing ever again, while new ones
//   work. A firewall does that when it forgets them.
// - a new address: a machine vanishes and returns with its disk. Its name then resolves to the new address, and the old
//   one is dead.
// - slow links: up to 300 ms of latency, as little as 8 kB/s, and up to 9 % loss.
// - sockets that fill: in half of the seeds, a socket takes only 2 to 16 KiB that its peer has not read. The rest stays
//   in the writer's own buffer, so a buffer that is reused too early corrupts the stream.
// - resets: all connections of a machine break, and what is on its way is lost.
//
// The simulated network drops packets without telling either side, as a real network does. Simulated TCP has Linux's
// timing: it retransmits after 0.2 s, then after twice as long each time, and gives up after a quarter of an hour. It
// has keep-alive where the product turns that on. Links can be partitioned, slow or lossy, connections can fall silent
// or be reset, and a machine can return with another address.

import { EventEmitter } from 'node:events';
import type { Server, ServerOpts, Socket } from 'node:net';
import type { Random } from '../../../src/common/index.ts';
import type { Network } from '../../../src/remoting/index.ts';
import { type Endpoint, SimulatedSocket, systemError, type Wires } from './socket.ts';
import type { Process, Timeline } from './timeline.ts';

const FIRST_EPHEMERAL_PORT = 32_768;

/** What the network knows of a machine. */
export interface Host {
  readonly name: string;
  readonly ip: string;
}

/** How all links of a machine behave while they are slow. */
export interface Slowness {
  readonly latencyMs: number;
  readonly bytesPerMs: number;
  /** The share of packets that is lost. */
  readonly loss: number;
}

/** Ends a fault. */
export type Heal = () => void;

interface Listener extends Endpoint {
  readonly options: ServerOpts;
  readonly accept: (socket: Socket) => void;
}

export class SimulatedNetwork implements Wires {
  readonly time: Timeline;
  /** A socket that is closed stays here while it has bytes to retransmit. */
  readonly sockets: Set<SimulatedSocket> = new Set();
  readonly socketBytes: number;
  /** While this is set, some segments are late or arrive in two parts. */
  isRough = false;
  readonly #random: Random;
  readonly #listeners = new Map<string, Listener>();
  /** The machines that have power, by address. */
  readonly #hosts = new Map<string, Host>();
  readonly #names = new Map<string, string>();
  readonly #cuts = new Set<{ from: Host; to: Host; port: number | undefined }>();
  readonly #slow = new Map<string, Slowness>();
  #lastPort = FIRST_EPHEMERAL_PORT;

  constructor(time: Timeline, random: Random, socketBytes: number) {
    this.time = time;
    this.socketBytes = socketBytes;
    this.#random = random;
  }

  /** Returns the network as one process sees it. */
  of(local: Endpoint): Network {
    return {
      createServer: (options, accept) => this.#createServer({ ...local, options, accept }),
      dial: ({ host = '', port, onread, keepAlive, keepAliveInitialDelay }, _tls, connected) => {
        const remote = { ip: this.#names.get(host) ?? host, port };
        const socket = new SimulatedSocket(this, local, ++this.#lastPort, remote, onread);
        socket.setKeepAlive(keepAlive, keepAliveInitialDelay).connect(connected);
        return socket as unknown as Socket;
      },
    };
  }

  // --- Faults

  /** Drops all that `from` sends to `to`, or only what it sends to one port. */
  cut(from: Host, to: Host, port?: number): Heal {
    const cut = { from, to, port };
    this.#cuts.add(cut);
    return () => void this.#cuts.delete(cut);
  }

  /** Drops all between the machines of one list and those of the other. A machine in both belongs to the first. */
  separate(these: readonly Host[], those: readonly Host[]): Heal {
    const others = those.filter((one) => !these.includes(one));
    return healAll(these.flatMap((one) => others.flatMap((other) => [this.cut(one, other), this.cut(other, one)])));
  }

  slowDown({ ip }: Host, slowness: Slowness): Heal {
    this.#slow.set(ip, slowness);
    return () => void this.#slow.delete(ip);
  }

  /** Drops all packets of these connections for ever, as a firewall does that has forgotten them. New ones work. */
  forget(isChosen: (socket: SimulatedSocket) => boolean): void {
    for (const socket of this.sockets) if (isChosen(socket)) socket.forget();
  }

  /** Breaks all connections of a machine. What is on its way is lost. */
  reset({ ip }: Host): void {
    for (const socket of [...this.sockets]) if (socket.touches(ip)) socket.break();
  }

  /** Makes sure that no request takes effect any more whose connection this machine has given up. */
  resetAbandoned({ ip }: Host): void {
    for (const socket of [...this.sockets]) {
      if (socket.localAddress === ip ? socket.destroyed : socket.remoteAddress === ip && socket.peer?.destroyed) {
        socket.break();
      }
    }
  }

  /** Resets the connections that will never carry anything again, since nobody keeps such a connection for hours. */
  resetDead(): void {
    for (const socket of [...this.sockets]) if (socket.isForgotten || socket.peer?.destroyed) socket.break();
  }

  /** Ends the waits for retransmissions, so that no request from the time of a fault arrives long after it. */
  retransmit(): void {
    for (const socket of [...this.sockets]) socket.retransmit();
  }

  // --- For machines

  /** Closes the ports and connections of a process that has ended. After a power cut, its peers are told nothing. */
  release(process: Process, isSilent: boolean): void {
    for (const [address, listener] of this.#listeners) {
      if (listener.process === process) this.#listeners.delete(address);
    }
    for (const socket of [...this.sockets]) if (socket.process === process) socket.vanish(isSilent);
  }

  powerOff({ ip }: Host): void {
    this.#hosts.delete(ip);
    for (const socket of [...this.sockets]) if (socket.localAddress === ip) socket.vanish(true);
  }

  /** From now on, the machine's name resolves to its present address. */
  powerOn(host: Host): void {
    this.#hosts.set(host.ip, host);
    this.#names.set(host.name, host.ip);
  }

  // --- For sockets

  passes(fromIp: string, toIp: string, port: number): boolean {
    const to = this.#hosts.get(toIp);
    if (to === undefined) return false;
    for (const cut of this.#cuts) {
      if (cut.to === to && cut.from.ip === fromIp && (cut.port ?? port) === port) return false;
    }
    const loss = this.#slownessOf(fromIp, toIp)?.loss ?? 0;
    return loss === 0 || this.#random.fraction() >= loss;
  }

  arrival(fromIp: string, toIp: string, bytes: number, earliest: number): number {
    const delay = this.isRough && this.#random.int(40) === 0 ? this.#random.int(120) : 0.2 + this.#random.fraction();
    const slow = this.#slownessOf(fromIp, toIp);
    const start = Math.max(earliest + 0.001, this.time.elapsed + delay + (slow?.latencyMs ?? 0));
    return slow === undefined ? start : start + bytes / slow.bytesPerMs;
  }

  splitOf(length: number): number {
    return this.isRough && this.#random.int(8) === 0 ? this.#random.int(length) : 0;
  }

  accept({ localAddress, localPort, remoteAddress, remotePort }: SimulatedSocket): SimulatedSocket | undefined {
    const listener = this.#listeners.get(`${remoteAddress}:${remotePort}`);
    if (listener === undefined) return undefined;
    // The kernel accepts a connection even while its process is paused.
    const accepted = new SimulatedSocket(this, listener, remotePort, { ip: localAddress, port: localPort }, undefined);
    accepted.setKeepAlive(listener.options.keepAlive, listener.options.keepAliveInitialDelay);
    listener.process.after(0, () => {
      listener.accept(accepted as unknown as Socket);
      accepted.open();
    });
    return accepted;
  }

  #slownessOf(fromIp: string, toIp: string): Slowness | undefined {
    return this.#slow.size === 0 ? undefined : (this.#slow.get(fromIp) ?? this.#slow.get(toIp));
  }

  #createServer(listener: Listener): Server {
    const { ip, process } = listener;
    let port = 0;
    const server = Object.assign(new EventEmitter(), {
      listening: false,
      address: () => ({ port }),
      listen: (where: number | { port: number }, ...rest: unknown[]) => {
        port = (typeof where === 'number' ? where : where.port) || ++this.#lastPort;
        if (this.#listeners.has(`${ip}:${port}`)) {
          process.after(0, () => server.emit('error', systemError('EADDRINUSE')));
        } else {
          this.#listeners.set(`${ip}:${port}`, { ...listener, accept: (socket) => server.emit('connection', socket) });
          server.listening = true;
          process.after(0, rest.at(-1) as () => void);
        }
      },
      close: (done?: () => void) => {
        if (server.listening) this.#listeners.delete(`${ip}:${port}`);
        server.listening = false;
        if (done !== undefined) process.after(0, done);
      },
    });
    return server.on('connection', listener.accept) as unknown as Server;
  }
}

export function healAll(heals: readonly Heal[]): Heal {
  return () => {
    for (const heal of heals) heal();
  };
}

// Relays the connections that the brokers of a test cluster open: to each other, to the controller and to the name
// server. So the switchboard knows both ends of each connection, and can hold or cut it. Clients connect to the brokers
// directly.
//
//   broker ──dial──► switchboard ──► the port that the broker asked for
//
// A connection that is held loses nothing, like TCP over a network that is down for a while: its bytes, and also the
// news that one end has closed it, arrive when the way is open again.

import type { AddressInfo, Server, Socket } from 'node:net';
import { type Dial, listenOn, systemNetwork } from '../remoting/index.ts';
import { HOST } from './start-parts.ts';

/** Says whether bytes pass between a caller and a port now. */
export type Way = 'open' | 'held' | 'cut';
export type WayOf<Caller> = (caller: Caller, port: number) => Way;

interface Call<Caller> {
  readonly caller: Caller;
  readonly port: number;
}

export class Switchboard<Caller> {
  readonly #server: Server;
  readonly #wayOf: WayOf<Caller>;
  /** Holds the calls whose first bytes have not come yet, by the port that they come from. */
  readonly #dialled = new Map<number, Call<Caller>>();
  readonly #accepted = new Set<Socket>();
  readonly #lines = new Set<Line>();

  private constructor(wayOf: WayOf<Caller>) {
    this.#wayOf = wayOf;
    this.#server = systemNetwork.createServer({ noDelay: true, allowHalfOpen: true }, (socket) => this.#accept(socket));
  }

  static async start<Caller>(wayOf: WayOf<Caller>): Promise<Switchboard<Caller>> {
    const board = new Switchboard(wayOf);
    await listenOn(board.#server, { host: HOST, port: 0 });
    return board;
  }

  /** Returns the function with which `caller` opens its connections. */
  dialFor(caller: Caller): Dial {
    const own = (this.#server.address() as AddressInfo).port;
    return (options, tls, connected) => {
      if (options.host !== HOST) return systemNetwork.dial(options, tls, connected);
      const socket = systemNetwork.dial({ ...options, port: own }, tls, connected);
      return socket.prependOnceListener('connect', () => {
        this.#dialled.set(socket.localPort!, { caller, port: options.port });
      });
    };
  }

  /** Call this when the answers of `wayOf` may have changed. */
  update(): void {
    for (const line of this.#lines) line.update();
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const line of this.#lines) line.cut();
    for (const socket of this.#accepted) socket.destroy();
    await closed;
  }

  /**
   * Finds out who has opened a connection, and joins it to the port that was asked for. This waits for the first bytes:
   * in all our protocols the caller sends first, and by then `dialFor` has entered the call in `#dialled`.
   */
  #accept(socket: Socket): void {
    const from = socket.remotePort ?? 0;
    const hangUp = (): void => {
      this.#dialled.delete(from);
      socket.destroy();
    };
    this.#accepted.add(socket);
    socket.on('close', () => this.#accepted.delete(socket)).on('error', () => {});
    socket.on('end', hangUp).once('data', (first) => {
      const call = this.#dialled.get(from);
      if (call === undefined) return hangUp();
      this.#dialled.delete(from);
      socket.off('end', hangUp).pause().unshift(first);
      const line = new Line(
        socket,
        call.port,
        () => this.#wayOf(call.caller, call.port),
        () => this.#lines.delete(line),
      );
      this.#lines.add(line);
      line.update();
    });
  }
}

/** One connection, from the socket of its caller to the port that was asked for. */
class Line {
  readonly #near: Socket;
  readonly #port: number;
  readonly #way: () => Way;
  readonly #ended: () => void;
  #far: Socket | undefined;
  #isJoined = false;

  constructor(near: Socket, port: number, way: () => Way, ended: () => void) {
    this.#near = near.on('close', () => this.update());
    this.#port = port;
    this.#way = way;
    this.#ended = ended;
  }

  update(): void {
    const near = this.#near;
    const way = this.#way();
    if (way === 'cut' || (near.destroyed && this.#far?.destroyed !== false)) this.cut();
    else if (way === 'open') this.#join();
    else if (this.#isJoined) {
      this.#isJoined = false;
      near.unpipe().pause();
      this.#far!.unpipe().pause();
    }
  }

  cut(): void {
    this.#near.destroy();
    this.#far?.destroy();
    this.#ended();
  }

  #join(): void {
    const near = this.#near;
    this.#far ??= systemNetwork
      .dial({ host: HOST, port: this.#port, noDelay: true, allowHalfOpen: true }, undefined, () => {})
      .on('error', () => {})
      .on('close', () => this.update());
    const far = this.#far;
    // What the other end has sent before it closed is still delivered.
    if (near.destroyed) far.destroySoon();
    else if (far.destroyed) near.destroySoon();
    else if (!this.#isJoined) near.pipe(far).pipe(near);
    this.#isJoined = true;
  }
}

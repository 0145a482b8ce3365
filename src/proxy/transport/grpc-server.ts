// Holds all gRPC connections, with TLS and without, and adds gRPC's own services for health and reflection. In
// RocketMQ, see GrpcServer and ProxyAndTlsProtocolNegotiator.

import type { Socket } from 'node:net';
import { InTurns, type Timer, TimeSlice, Waiter } from '../../common/index.ts';
import { addressText, InputTurns, MemoryBudget, plainIp } from '../../remoting/index.ts';
import { RateLimit } from '../rate-limit.ts';
import { ConnectionWatch, SWEEP_MS, type WatchOptions } from './connection-watch.ts';
import { type ConnectionOptions, GrpcConnection } from './grpc-connection.ts';
import { Health } from './health.ts';
import { Reflection } from './reflection.ts';

export interface GrpcServerOptions extends Omit<ConnectionOptions & WatchOptions, 'budget' | 'turns'> {
  /** To share a budget with another server in this process, pass it here. By default, the server has one of its own. */
  readonly budget?: MemoryBudget;
  /** To share the line of waiting input with the handlers, pass it here. */
  readonly turns?: InputTurns;
  /** Tells health checks whether the proxy is ready to serve. It must not reject. By default, it is always ready. */
  readonly canServe?: () => Promise<boolean>;
}

/**
 * After this much silence the kernel probes whether the peer's machine is still there. The peer's kernel answers even
 * while its program is paused at a breakpoint. An HTTP/2 ping would get no answer then, and the peer would seem dead.
 */
const KEEP_ALIVE_MS = 30_000;
/**
 * These limit how many mistakes of peers are logged: in a burst, and per second after that. The rest are only counted.
 */
const MAX_COMPLAINTS = 20;
const MAX_COMPLAINTS_PER_SECOND = 1;
/** The system calls that end a connection come later in the turn, where no clock can limit them. */
const CLOSES_PER_TURN = 100;

export class GrpcServer {
  readonly #options: ConnectionOptions & WatchOptions;
  readonly #health: Health;
  readonly #connections = new Map<GrpcConnection, ConnectionWatch>();
  readonly #sweeper: Timer;
  readonly #sweeping: InTurns;
  readonly #complaints: RateLimit;
  #unlogged = 0;
  #isClosed = false;
  readonly #grace: Waiter;

  constructor(options: GrpcServerOptions) {
    this.#health = new Health(options.clock, options.canServe ?? (async () => true));
    const standard = new Map([...this.#health.methods, ...new Reflection().methods]);
    this.#options = {
      ...options,
      budget: options.budget ?? new MemoryBudget(options.clock),
      turns: options.turns ?? new InputTurns(options.clock),
      method: (path) => options.method(path) ?? standard.get(path),
    };
    this.#options.budget.unsent.watch({ [Symbol.iterator]: () => this.#connections.values() });
    this.#complaints = new RateLimit(options.clock, MAX_COMPLAINTS_PER_SECOND, MAX_COMPLAINTS);
    this.#grace = new Waiter(options.clock);
    this.#sweeping = new InTurns(options.clock);
    this.#sweeper = options.clock.every(SWEEP_MS, () => this.#sweeping.isBusy || this.#sweeping.run(this.#sweep()));
  }

  /** Takes a connection with its first bytes unread. `client` is the address that a load balancer reported. */
  accept(socket: Socket, client?: { ip: string; port: number }): void {
    this.#options.turns.spread(() => this.#accept(socket, client));
  }

  #accept(socket: Socket, client: { ip: string; port: number } | undefined): void {
    if (this.#isClosed) socket.destroy();
    // The peer may have gone while the service was loaded.
    if (socket.destroyed) return;
    socket.setKeepAlive?.(true, KEEP_ALIVE_MS);
    const { ip, port } = client ?? { ip: plainIp(socket.remoteAddress ?? '0.0.0.0'), port: socket.remotePort ?? 0 };
    const peer = {
      remoteAddress: addressText(ip, port),
      localAddress: addressText(plainIp(socket.localAddress ?? '0.0.0.0'), socket.localPort ?? 0),
    };
    const connection: GrpcConnection = new GrpcConnection(socket, peer, this.#options, {
      complain: (text) => this.#complain(text, connection),
      gone: () => {
        this.#connections.delete(connection);
        if (this.#connections.size === 0) this.#grace.wakeAll();
      },
    });
    this.#connections.set(
      connection,
      new ConnectionWatch(connection, this.#options, (why) => this.#closed(connection, why)),
    );
  }

  /** An isolated proxy fails its health checks. */
  setIsolated(isIsolated: boolean): void {
    this.#health.setIsolated(isIsolated);
  }

  /** Closes all connections; calls under way have `graceMs` to end. */
  async close(graceMs = 0): Promise<void> {
    this.#isClosed = true;
    this.#sweeper.cancel();
    this.#sweeping.stop();
    this.#health.stop();
    if (graceMs === 0) return await this.#each((connection) => connection.abandon());
    await this.#each((connection) => connection.close());
    if (this.#connections.size > 0) await this.#grace.sleep(graceMs);
    await this.#each((connection) => connection.destroy());
  }

  async #each(end: (connection: GrpcConnection) => void): Promise<void> {
    const slice = new TimeSlice(this.#options.clock, CLOSES_PER_TURN);
    for (const connection of [...this.#connections.keys()]) {
      end(connection);
      if (slice.step()) await slice.next();
    }
  }

  #complain(text: string, { peer }: GrpcConnection): void {
    if (this.#complaints.allows()) this.#options.logger.warn(text, { peer: peer.remoteAddress });
    else this.#unlogged++;
  }

  #closed(connection: GrpcConnection, reason: string): void {
    this.#complain(`closed the connection of ${connection.peer.remoteAddress}: ${reason}`, connection);
  }

  *#sweep(): Generator<void, void> {
    for (const [connection, watch] of this.#connections) {
      const reason = watch.check();
      if (reason !== undefined) this.#closed(connection, reason);
      yield;
    }
    if (this.#unlogged > 0) {
      this.#options.logger.warn(`${this.#unlogged} more mistakes of gRPC clients were not logged`);
    }
    this.#unlogged = 0;
  }
}

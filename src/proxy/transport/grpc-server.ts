// All gRPC connections, with TLS and without. RocketMQ: GrpcServer, ProxyAndTlsProtocolNegotiator.

import type { Socket } from 'node:net';
import type { Logger, Timer } from '../../common/index.ts';
import { addressText, plainIp } from '../../remoting/index.ts';
import { type ConnectionOptions, GrpcConnection } from './grpc-connection.ts';

export interface GrpcServerOptions extends ConnectionOptions {
  readonly logger: Logger;
  /** A connection without a call for so long is closed. */
  readonly idleMs: number;
}

/** A peer that does not answer a ping for so long has gone; calls that wait would not notice otherwise. */
const PING_MS = 30_000;

export class GrpcServer {
  readonly #options: GrpcServerOptions;
  readonly #connections = new Set<GrpcConnection>();
  readonly #sweeper: Timer;
  /** Those that have not answered the last ping. */
  #silent = new Set<GrpcConnection>();
  #quiet: (() => void) | undefined;

  constructor(options: GrpcServerOptions) {
    this.#options = options;
    this.#sweeper = options.clock.every(PING_MS, () => this.#sweep());
  }

  /** Takes a connection with its first bytes unread. `client` is the address that a load balancer reported. */
  accept(socket: Socket, client?: { ip: string; port: number }): void {
    const { ip, port } = client ?? { ip: plainIp(socket.remoteAddress ?? '0.0.0.0'), port: socket.remotePort ?? 0 };
    const peer = {
      remoteAddress: addressText(ip, port),
      localAddress: addressText(plainIp(socket.localAddress ?? '0.0.0.0'), socket.localPort ?? 0),
    };
    const connection = new GrpcConnection(socket, peer, this.#options, () => {
      this.#connections.delete(connection);
      this.#silent.delete(connection);
      if (this.#connections.size === 0) this.#quiet?.();
    });
    this.#connections.add(connection);
  }

  /** Closes all connections; calls under way have `graceMs` to end. */
  async close(graceMs = 0): Promise<void> {
    this.#sweeper.cancel();
    if (graceMs === 0) for (const connection of [...this.#connections]) connection.abandon();
    if (graceMs === 0 || this.#connections.size === 0) return;
    await new Promise<void>((resolve) => {
      const timer = this.#options.clock.after(graceMs, resolve);
      this.#quiet = () => {
        timer.cancel();
        resolve();
      };
      for (const connection of [...this.#connections]) connection.close();
    });
    for (const connection of [...this.#connections]) connection.destroy();
  }

  #sweep(): void {
    const { clock, idleMs } = this.#options;
    for (const connection of this.#silent) connection.destroy();
    this.#silent = new Set();
    for (const connection of [...this.#connections]) {
      if (connection.calls.size === 0 && clock.monotonic() - connection.activeAt >= idleMs) {
        connection.close();
        continue;
      }
      this.#silent.add(connection);
      connection.ping(() => this.#silent.delete(connection));
    }
  }
}

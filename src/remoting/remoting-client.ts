// Keeps one outgoing connection for each address, and opens it on demand. Requests from the peer go to registered
// handlers. A connection that has gone silent is closed (link-watch.ts), so the next request resolves the host name
// again and opens a new one.

import type { Socket } from 'node:net';
import {
  type Clock,
  GantryError,
  getOrCreate,
  type Logger,
  reportersOf,
  type SharedReporters,
} from '../common/index.ts';
import { SocketChannel } from './channel.ts';
import { ResponseCode, SerializeType } from './codes.ts';
import { ConnectionHub, type ConnectionLimits } from './connection-hub.ts';
import { type Network, systemNetwork } from './dial.ts';
import { FrameDispatcher } from './dispatcher.ts';
import type { AskAgain } from './link-watch.ts';
import { type Dialer, openConnection, secondOpinion } from './open-connection.ts';
import type { Credentials } from './signing.ts';
import type { SocketTuner } from './socket-buffers.ts';
import type { SocksProxy } from './socks.ts';
import type { TlsDialer } from './tls.ts';
import type { Channel, ExtFields, RemotingResponse, RequestHandler } from './types.ts';

/** The options of a RemotingClient. */
export interface RemotingClientOptions extends SharedReporters {
  clock: Clock;
  logger: Logger;
  /** An attempt to connect fails after this many ms. The default is 3000. */
  connectTimeoutMs?: number;
  /** How the headers of our requests are encoded. The default is JSON. */
  serializeType?: SerializeType;
  /** Replaces some of the DEFAULT_LIMITS. */
  limits?: Partial<ConnectionLimits>;
  tls?: TlsDialer | undefined;
  /** Signs every request. */
  credentials?: Credentials | undefined;
  /** Whether a request that is answered with GO_AWAY is sent once more. By default it is; otherwise it fails. */
  reconnectsForGoAway?: boolean;
  /** A connection goes through the first of these proxies that serves the target host. */
  socksProxies?: readonly SocksProxy[];
  /** Gets each socket once it is connected. */
  tune?: SocketTuner;
  /** @internal Opens the connections that go through no SOCKS proxy. */
  network?: Network | undefined;
}

/**
 * A client of any number of servers.
 *
 * ```ts
 * const client = new RemotingClient({ clock, logger });
 * const answer = await client.invoke('127.0.0.1:9876', RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'T' }, null, 3000);
 * ```
 */
export class RemotingClient {
  /** @internal */
  readonly network: Network;
  readonly #clock: Clock;
  readonly #hub: ConnectionHub;
  readonly #dispatcher: FrameDispatcher;
  readonly #connectTimeoutMs: number;
  readonly #serializeType: SerializeType;
  readonly #dialer: Dialer;
  readonly #credentials: Credentials | undefined;
  readonly #reconnectsForGoAway: boolean;
  readonly #tune: SocketTuner | undefined;
  readonly #channels = new Map<string, SocketChannel>();
  readonly #connecting = new Map<string, Promise<SocketChannel>>();
  /** Each of these ends a connection attempt that is under way. */
  readonly #attempts = new Map<string, (reason: string) => void>();
  readonly #connectListeners: Array<(address: string, channel: Channel) => void> = [];
  readonly #closeListeners: Array<(address: string, channel: Channel) => void> = [];
  #closed = false;

  constructor(options: RemotingClientOptions) {
    this.network = options.network ?? systemNetwork;
    this.#clock = options.clock;
    this.#tune = options.tune;
    this.#reconnectsForGoAway = options.reconnectsForGoAway ?? true;
    this.#credentials = options.credentials;
    const { findings, failStop } = reportersOf(options);
    this.#hub = new ConnectionHub(options.clock, options.logger, failStop, options.limits ?? {});
    this.#dialer = { hub: this.#hub, network: this.network, tls: options.tls, proxies: options.socksProxies ?? [] };
    this.#dispatcher = new FrameDispatcher(options.logger, findings, failStop);
    this.#connectTimeoutMs = options.connectTimeoutMs ?? 3_000;
    this.#serializeType = options.serializeType ?? SerializeType.JSON;
  }

  /** Sets the handler of a request that servers send to us. */
  register(code: number, handler: RequestHandler): void {
    this.#dispatcher.register(code, handler);
  }

  onConnect(fn: (address: string, channel: Channel) => void): void {
    this.#connectListeners.push(fn);
  }

  /** Calls `fn` once for each connection that has gone. */
  onDisconnect(fn: (address: string, channel: Channel) => void): void {
    this.#closeListeners.push(fn);
  }

  /** Calls `fn` at the end of each loop turn that had input or output, before output is written. */
  onTurnEnd(fn: () => void): void {
    this.#hub.onTurnEnd(fn);
  }

  /** Returns the open connection to an address, if there is one. */
  channel(address: string): Channel | undefined {
    const channel = this.#channels.get(address);
    return channel?.isOpen === true ? channel : undefined;
  }

  /**
   * Returns the connection to `address` (`host:port`), and opens it if there is none.
   * @throws GantryError REMOTING_CONNECT or ADDRESS.
   */
  async connect(address: string): Promise<Channel> {
    return this.#connect(address);
  }

  /**
   * Sends a request and waits for its answer; `timeoutMs` includes connecting. If the peer answers that it is shutting
   * down (GO_AWAY), this reconnects and sends the request once more.
   * @throws GantryError REMOTING_CONNECT, REMOTING_TIMEOUT, REMOTING_CLOSED or ADDRESS.
   */
  async invoke(
    address: string,
    code: number,
    ext: ExtFields | null,
    body: Uint8Array | null,
    timeoutMs: number,
  ): Promise<RemotingResponse> {
    const start = this.#clock.monotonic();
    const channel = await this.#connect(address);
    const response = await channel.invoke(code, ext, body, this.#timeLeft(address, code, start, timeoutMs));
    if (response.code !== ResponseCode.GO_AWAY) return response;
    if (!this.#reconnectsForGoAway) throw new GantryError('REMOTING_CLOSED', `${address} is shutting down`);
    if (this.#channels.get(address) === channel) channel.close('the peer is shutting down');
    const again = await this.#connect(address);
    return again.invoke(code, ext, body, this.#timeLeft(address, code, start, timeoutMs));
  }

  /** Sends a one-way request; resolves once it is on its way. @throws GantryError REMOTING_CONNECT or ADDRESS. */
  async invokeOneway(address: string, code: number, ext: ExtFields | null, body: Uint8Array | null): Promise<void> {
    const channel = await this.#connect(address);
    channel.sendOneway(code, ext, body);
  }

  /** Closes all connections once their output has been sent; open calls are rejected. */
  async close(): Promise<void> {
    this.#closed = true;
    await Promise.allSettled(this.#connecting.values());
    const gone = [...this.#channels.values()].map((channel) => {
      channel.end();
      return new Promise<void>((resolve) => channel.onClose(resolve));
    });
    const timer = this.#clock.after(1_000, () => this.destroy());
    await Promise.all(gone);
    timer.cancel();
  }

  /** @internal Makes `close` end now, without waiting for servers that don't answer. */
  destroy(): void {
    for (const fail of this.#attempts.values()) fail('the client is closed');
    for (const channel of this.#channels.values()) channel.destroy();
  }

  #timeLeft(address: string, code: number, start: number, timeoutMs: number): number {
    const left = timeoutMs - (this.#clock.monotonic() - start);
    if (left > 0) return left;
    throw new GantryError('REMOTING_TIMEOUT', `request ${code} to ${address} took longer than ${timeoutMs} ms`);
  }

  #connect(address: string): Promise<SocketChannel> {
    const failure = this.#hub.failStop.failure;
    if (failure !== undefined) return Promise.reject(failure);
    const open = this.#channels.get(address);
    if (open?.isOpen === true) return Promise.resolve(open);
    return getOrCreate(this.#connecting, address, () => this.#dial(address));
  }

  #dial(address: string): Promise<SocketChannel> {
    return new Promise<SocketChannel>((resolve, reject) => {
      if (this.#closed) throw new GantryError('CLIENT_STATE', 'the remoting client is closed');
      const fail = openConnection(this.#dialer, address, {
        timeoutMs: this.#connectTimeoutMs,
        createChannel: (socket) => this.#createChannel(socket, this.#askAgainAt(address)),
        opened: (channel) => {
          this.#attempts.delete(address);
          this.#adopt(address, channel);
          resolve(channel);
        },
        failed: (error) => {
          this.#attempts.delete(address);
          reject(error);
        },
      });
      this.#attempts.set(address, fail);
    }).finally(() => this.#connecting.delete(address));
  }

  #askAgainAt(address: string): AskAgain {
    return secondOpinion(this.#dialer, address, this.#connectTimeoutMs, (socket) => this.#createChannel(socket));
  }

  #createChannel(socket: Socket, askAgain?: AskAgain): SocketChannel {
    this.#tune?.(socket, this.#hub.logger);
    return new SocketChannel({
      hub: this.#hub,
      socket,
      handler: (from, header, buffer, bodyStart, end) => this.#dispatcher.handle(from, header, buffer, bodyStart, end),
      serializeType: this.#serializeType,
      credentials: this.#credentials,
      askAgain,
    });
  }

  #adopt(address: string, channel: SocketChannel): void {
    this.#channels.set(address, channel);
    channel.onClose(() => {
      if (this.#channels.get(address) === channel) this.#channels.delete(address);
      for (const fn of this.#closeListeners) fn(address, channel);
    });
    for (const fn of this.#connectListeners) fn(address, channel);
  }
}

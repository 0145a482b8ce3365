// Opens one outgoing connection: directly or through a SOCKS proxy, with or without TLS, and within a time limit.

import type { Socket } from 'node:net';
import { type ErrorDetail, GantryError, withDetail } from '../common/index.ts';
import { splitAddress } from './address.ts';
import type { SocketChannel } from './channel.ts';
import type { ConnectionHub } from './connection-hub.ts';
import { dial, type Network } from './dial.ts';
import { dialSocks, type SocksProxy } from './socks.ts';
import type { TlsDialer } from './tls.ts';
import { failureText } from './tls-failures.ts';

/** What all connections of a client are opened with. */
export interface Dialer {
  readonly hub: ConnectionHub;
  readonly network: Network;
  readonly tls: TlsDialer | undefined;
  readonly proxies: readonly SocksProxy[];
}

export interface AttemptEvents {
  /** The peer's system has accepted the TCP connection. A TLS handshake may follow. */
  accepted?(): void;
  opened(channel: SocketChannel): void;
  failed(error: GantryError): void;
}

export interface Attempt extends AttemptEvents {
  readonly timeoutMs: number;
  createChannel(socket: Socket): SocketChannel;
}

/** Works like `openConnection`, for one address. */
export type Open = (events: AttemptEvents) => (reason: string) => void;

/** Returns a function that makes the attempt fail. @throws GantryError ADDRESS. */
export function openConnection(dialer: Dialer, address: string, attempt: Attempt): (reason: string) => void {
  const { hub, network, proxies, tls } = dialer;
  const { host, port } = splitAddress(address);
  const proxy = proxies.find(({ serves }) => serves(host));
  const { chunk } = hub;
  let channel: SocketChannel | undefined;
  let isAccepted = false;
  const onread = { buffer: chunk, callback: (length: number) => channel?.input(chunk, length) ?? true };
  const connected = (): void => {
    timer.cancel();
    socket.off('error', onError);
    channel = attempt.createChannel(socket);
    // Node offers no `onread` for a socket that has been read from before.
    if (proxy !== undefined) channel.readData();
    attempt.opened(channel);
  };
  const accepted = (): void => {
    isAccepted = true;
    attempt.accepted?.();
  };
  const tunnelled = (): void => {
    accepted();
    if (tls?.clientOptions() === undefined) return connected();
    socket = dial({ host, port, socket, noDelay: true, allowHalfOpen: true }, tls, connected).once('error', onError);
  };
  let socket =
    proxy === undefined
      ? network.dial({ host, port, onread, allowHalfOpen: true, noDelay: true }, tls, connected)
      : dialSocks(proxy, host, port, tunnelled);
  const fail = (reason: string, cause?: Error, detail: ErrorDetail = 'connect-failed'): void => {
    timer.cancel();
    socket.destroy();
    const error = new GantryError('REMOTING_CONNECT', `cannot connect to ${address}: ${reason}`, { cause });
    attempt.failed(withDetail(error, detail));
  };
  const timer = hub.clock.after(attempt.timeoutMs, () =>
    isAccepted
      ? fail(`the TLS handshake did not end in ${attempt.timeoutMs} ms`, undefined, 'tls-timeout')
      : fail(`no answer in ${attempt.timeoutMs} ms`, undefined, 'connect-timeout'),
  );
  const onError = (error: NodeJS.ErrnoException): void =>
    fail(failureText(error), error, isAccepted ? 'tls-failed' : 'connect-failed');
  socket.once('error', onError);
  if (proxy === undefined) socket.once('connect', accepted);
  return fail;
}

/** Returns the system's code for a failure to connect, such as ECONNRESET. */
export function systemCodeOf(error: GantryError): string | undefined {
  return (error.cause as NodeJS.ErrnoException | undefined)?.code;
}

export function isRefused(error: GantryError): boolean {
  return systemCodeOf(error) === 'ECONNREFUSED';
}

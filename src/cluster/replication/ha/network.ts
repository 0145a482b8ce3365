// The network as replication sees it. It is passed in, so that a simulation can delay, split and drop data.

import type { Socket } from 'node:net';
import { type ReplicaAccess, ReplicaLogin } from '../../../auth/index.ts';
import {
  addressText,
  earlyCloseText,
  failureText,
  keepAlive,
  listenOn,
  type Network,
  plainIp,
  splitAddress,
  systemNetwork,
} from '../../../remoting/index.ts';

const READ_BYTES = 1024 * 1024;

export interface HASocket {
  /** The peer's address. */
  readonly address: string;
  /** The bytes must not change until `done` is called. `done` is never called before `write` returns. */
  write(bytes: Uint8Array, done?: () => void): void;
  /** Asks the peer to wait. Some bytes may still arrive. */
  pause(): void;
  resume(): void;
  close(): void;
}

export interface HAReceiver {
  /** The bytes are reused after the call. */
  received(bytes: Uint8Array): void;
  closed(reason: string): void;
}

export interface HAListener {
  readonly port: number;
  /** Accepts no more connections. */
  close(): void;
}

export interface HANetwork {
  /** If `accept` returns undefined, the connection is closed. @throws GantryError PORT_TAKEN, ADDRESS. */
  listen(
    host: string | undefined,
    port: number,
    accept: (socket: HASocket) => HAReceiver | undefined,
  ): Promise<HAListener>;
  /**
   * The socket accepts writes immediately, even before it is connected. A failure to connect is reported through
   * `closed`.
   */
  connect(address: string, receiver: HAReceiver): HASocket;
}

/** Returns a network that uses TCP, with the TLS, the allowed addresses and the login of `access`. */
export const guardedNetwork = (access?: ReplicaAccess, network: Network = systemNetwork): HANetwork => ({
  async listen(host, port, accept) {
    const serve = (socket: Socket): void => {
      const address = addressText(plainIp(socket.remoteAddress ?? ''), socket.remotePort ?? 0);
      const receiver = server.listening ? accept(wrap(socket, address)) : undefined;
      if (receiver === undefined) socket.destroy();
      else report(socket, receiver);
    };
    const server = network.createServer({ noDelay: true }, (socket) =>
      access ? access.accept(socket, serve) : serve(socket),
    );
    return { port: await listenOn(server, { host, port, from: 'haListenPort' }), close: () => server.close() };
  },

  connect(address, receiver) {
    const buffer = new Uint8Array(READ_BYTES);
    const login = new ReplicaLogin(access?.credentials);
    const callback = (length: number): boolean => {
      const bytes = login.take(buffer.subarray(0, length), socket);
      if (bytes.length > 0) receiver.received(bytes);
      return true;
    };
    const socket: Socket = network.dial(
      { ...splitAddress(address), noDelay: true, onread: { buffer, callback } },
      access?.tls,
      () => {},
    );
    report(
      socket,
      receiver,
      (error) => login.failure ?? (error ? failureText(error) : earlyCloseText(socket, undefined)),
    );
    return wrap(socket, address);
  },
});

export const tcpNetwork: HANetwork = guardedNetwork();

/** `explain` returns why the connection has ended, if that is known. */
function report(
  socket: Socket,
  receiver: HAReceiver,
  explain = (error?: Error): string | undefined => error?.message,
): void {
  let failure: Error | undefined;
  keepAlive(socket);
  socket.on('data', (bytes: Buffer) => receiver.received(bytes));
  socket.on('error', (error) => {
    failure ??= error;
    socket.destroy();
  });
  socket.on('end', () => socket.destroy());
  socket.on('close', () => receiver.closed(explain(failure) ?? 'the peer closed the connection'));
}

function wrap(socket: Socket, address: string): HASocket {
  return {
    address,
    write: (bytes, done) => socket.write(bytes, done),
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    close: () => socket.destroy(),
  };
}

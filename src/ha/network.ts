// The network as replication sees it. It is passed in, so that a simulation can delay, split and drop.

import { type AddressInfo, createServer, type Socket } from 'node:net';
import type { ReplicaAccess } from '../auth/index.ts';
import { GantryError } from '../common/index.ts';
import { addressText, dial, plainIp, splitAddress } from '../remoting/index.ts';

const READ_BYTES = 1024 * 1024;

export interface HASocket {
  /** The peer's address. */
  readonly address: string;
  /** The bytes must not change until `done`. It is never called before `write` returns. */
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
  /** The socket takes writes at once. A failure to connect is reported through `closed`. */
  connect(address: string, receiver: HAReceiver): HASocket;
}

/** TCP, with the TLS and the allowed addresses of `access`. */
export const guardedNetwork = (access?: ReplicaAccess): HANetwork => ({
  listen(host, port, accept) {
    const serve = (socket: Socket): void => {
      const address = addressText(plainIp(socket.remoteAddress ?? ''), socket.remotePort ?? 0);
      const receiver = server.listening ? accept(wrap(socket, address)) : undefined;
      if (receiver === undefined) socket.destroy();
      else report(socket, receiver);
    };
    const server = createServer({ noDelay: true }, (socket) => (access ? access.accept(socket, serve) : serve(socket)));
    return new Promise((resolve, reject) => {
      server.on('error', (cause: NodeJS.ErrnoException) => {
        const code = cause.code === 'EADDRINUSE' ? 'PORT_TAKEN' : 'ADDRESS';
        reject(new GantryError(code, `haListenPort ${port} cannot be opened: ${cause.message}`, { cause }));
      });
      server.listen(port, host, () =>
        resolve({ port: (server.address() as AddressInfo).port, close: () => server.close() }),
      );
    });
  },

  connect(address, receiver) {
    const buffer = new Uint8Array(READ_BYTES);
    const callback = (length: number): boolean => {
      receiver.received(buffer.subarray(0, length));
      return true;
    };
    const socket = dial(
      { ...splitAddress(address), noDelay: true, onread: { buffer, callback } },
      access?.tls,
      () => {},
    );
    report(socket, receiver);
    return wrap(socket, address);
  },
});

export const tcpNetwork: HANetwork = guardedNetwork();

function report(socket: Socket, receiver: HAReceiver): void {
  let reason = 'the peer closed the connection';
  socket.on('data', (bytes) => receiver.received(bytes));
  socket.on('error', (error) => {
    reason = error.message;
  });
  socket.on('end', () => socket.destroy());
  socket.on('close', () => receiver.closed(reason));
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

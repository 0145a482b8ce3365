// Opens TCP connections, with or without TLS, and defines the network that servers and clients are given.

import {
  createConnection,
  createServer,
  isIP,
  type Server,
  type ServerOpts,
  type Socket,
  type TcpNetConnectOpts,
} from 'node:net';
import { systemLookup } from '../common/index.ts';
import type { TlsDialer } from './tls.ts';
import { nodeTls } from './tls-files.ts';
import { writeInPieces } from './tls-writes.ts';

export type Dial = typeof dial;

/** A test cluster or a simulation passes a network of its own, so that it can delay and drop connections. */
export interface Network {
  readonly dial: Dial;
  readonly createServer: (options: ServerOpts, accept: (socket: Socket) => void) => Server;
}

/** The system probes a connection that was idle for this long. That also keeps it in the tables of firewalls. */
const KEEP_ALIVE_MS = 15_000;

/** Turns TCP keep-alive on, which ends an idle connection whose peer has vanished. */
export function keepAlive(socket: Socket): void {
  // On Windows, an option that is set earlier fails the connection if the system refuses the option, as Wine does.
  if (socket.connecting) socket.once('connect', () => keepAlive(socket));
  // A stream that stands in for a socket may lack the method.
  else socket.setKeepAlive?.(true, KEEP_ALIVE_MS);
}

export const systemNetwork: Network = { dial, createServer };

/**
 * Opens a connection, with TLS if `tls` asks for it. TLS runs over `options.socket` if there is one. `connected` is
 * called once the connection is established and any TLS handshake has succeeded.
 */
export function dial(
  options: TcpNetConnectOpts & { socket?: Socket },
  tls: TlsDialer | undefined,
  connected: () => void,
): Socket {
  const secure = tls?.clientOptions();
  const lookup = systemLookup.forSockets;
  if (secure === undefined) {
    const plain = createConnection({ lookup, ...options }, () => {
      if (!isConnectedToItself(plain)) return connected();
      // A reset leaves no TIME_WAIT, which could keep the port from its server for another minute.
      plain.resetAndDestroy().emit('error', nobodyListens());
    });
    return plain;
  }
  const servername = isIP(options.host ?? '') === 0 ? options.host : undefined;
  // As in Java, it is enough to trust an intermediate certificate authority. Its root need not be trusted too.
  const socket = nodeTls()
    .connect({ servername, lookup, allowPartialTrustChain: true, ...secure, ...options }, connected)
    .setNoDelay(options.noDelay ?? false);
  socket.once('connect', () => isConnectedToItself(socket) && socket.destroy(nobodyListens()));
  writeInPieces(socket);
  return socket;
}

/**
 * While nobody listens on a local port in the ephemeral range, the system may choose it as the source of a connection to
 * that very port. TCP then connects the socket to itself, and the server can't have its port back.
 */
function isConnectedToItself({ localAddress, localPort, remoteAddress, remotePort }: Socket): boolean {
  return localPort !== undefined && localPort === remotePort && localAddress === remoteAddress;
}

function nobodyListens(): Error {
  return Object.assign(new Error('connect ECONNREFUSED: the socket has connected to itself'), { code: 'ECONNREFUSED' });
}

// Opens outgoing TCP connections, with or without TLS.

import { createConnection, isIP, type Socket, type TcpNetConnectOpts } from 'node:net';
import type { TlsDialer } from './tls.ts';
import { nodeTls } from './tls-files.ts';

/** A test cluster passes a function of its own for `dial`, so that it can hold and cut connections. */
export type Dial = typeof dial;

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
  if (secure === undefined) return createConnection(options, connected);
  const servername = isIP(options.host ?? '') === 0 ? options.host : undefined;
  // As in Java, it is enough to trust an intermediate certificate authority. Its root need not be trusted too.
  return nodeTls()
    .connect({ servername, allowPartialTrustChain: true, ...secure, ...options }, connected)
    .setNoDelay(options.noDelay ?? false);
}

// Opens connections through SOCKS 5 proxies (RFC 1928), with a name and a password if there are any (RFC 1929).

import { createConnection, type Socket } from 'node:net';
import { errorText, GantryError, systemLookup } from '../common/index.ts';
import { splitAddress } from './address.ts';
import { addressMatcher, isAddressRange } from './address-ranges.ts';

export interface SocksProxy {
  /** Whether connections to this host go through the proxy. */
  readonly serves: (host: string) => boolean;
  readonly host: string;
  readonly port: number;
  readonly username: string;
  readonly password: string;
}

const MAX_TEXT_BYTES = 255;
/** As in RocketMQ, this range also stands for all host names. */
const EVERYWHERE = '0.0.0.0/0';

/** Reads the setting socksProxyConfig. @throws GantryError CONFIG_VALUE, which never quotes the text. */
export function parseSocksProxies(text: string): SocksProxy[] {
  try {
    const json: Record<string, { addr: string; username?: string | null; password?: string | null }> = JSON.parse(text);
    return Object.entries(json).map(([range, { addr, username, password }]) => {
      const login = { username: username ?? '', password: password ?? '' };
      const isTooLong = Object.values(login).some((part) => Buffer.byteLength(part) > MAX_TEXT_BYTES);
      if (isTooLong || !isAddressRange(range)) throw new RangeError('the range or the login is not valid');
      return { serves: range === EVERYWHERE ? () => true : addressMatcher([range]), ...splitAddress(addr), ...login };
    });
  } catch {
    const example = '{"10.0.0.0/8":{"addr":"HOST:1080","username":"NAME","password":"PASSWORD"}}';
    throw new GantryError('CONFIG_VALUE', `socksProxyConfig is not allowed: use JSON such as ${example}`);
  }
}

/**
 * Connects to the proxy, and calls `connected` once the socket leads to `host:port`. A refusal by the proxy becomes an
 * error of the socket.
 */
export function dialSocks(proxy: SocksProxy, host: string, port: number, connected: () => void): Socket {
  const socket = createConnection({
    lookup: systemLookup.forSockets,
    host: proxy.host,
    port: proxy.port,
    allowHalfOpen: true,
    noDelay: true,
  });
  const handshake = async (): Promise<void> => {
    const { SocksClient } = await import('socks');
    await SocksClient.createConnection({
      existing_socket: socket,
      proxy: { type: 5, host: proxy.host, port: proxy.port, userId: proxy.username, password: proxy.password },
      command: 'connect',
      destination: { host, port },
    });
  };
  // The library destroys the socket at a failure, without an error.
  const failed = (error: unknown): unknown =>
    socket.listenerCount('error') > 0 &&
    socket.emit('error', new Error(`the SOCKS proxy ${proxy.host}:${proxy.port} has failed: ${errorText(error)}`));
  return socket.once('connect', () => void handshake().then(() => socket.destroyed || connected(), failed));
}

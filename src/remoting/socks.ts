// Opens connections through SOCKS 5 proxies (RFC 1928), with a name and a password if there are any (RFC 1929).

import { BlockList, createConnection, isIP, type Socket } from 'node:net';
import { GantryError, systemLookup } from '../common/index.ts';
import { ipBytes, splitAddress } from './address.ts';

export interface SocksProxy {
  /** Whether connections to this host go through the proxy. */
  readonly serves: (host: string) => boolean;
  readonly host: string;
  readonly port: number;
  readonly username: string;
  readonly password: string;
}

const VERSION = 5;
const NO_LOGIN = 0;
const PASSWORD_LOGIN = 2;
const CONNECT = 1;
const IPV4 = 1;
const HOST_NAME = 3;
const IPV6 = 4;
const MAX_TEXT_BYTES = 255;
/** As in RocketMQ, this range also stands for all host names. */
const EVERYWHERE = '0.0.0.0/0';

/** Reads the setting socksProxyConfig. @throws GantryError CONFIG_VALUE, which never quotes the text. */
export function parseSocksProxies(text: string): SocksProxy[] {
  try {
    const json: Record<string, { addr: string; username?: string | null; password?: string | null }> = JSON.parse(text);
    return Object.entries(json).map(([range, { addr, username, password }]) => {
      const login = { username: username ?? '', password: password ?? '' };
      for (const part of Object.values(login)) withLength(part);
      return { serves: matcherOf(range), ...splitAddress(addr), ...login };
    });
  } catch {
    const example = '{"10.0.0.0/8":{"addr":"HOST:1080","username":"NAME","password":"PASSWORD"}}';
    throw new GantryError('CONFIG_VALUE', `socksProxyConfig is not allowed: use JSON such as ${example}`);
  }
}

function matcherOf(range: string): (host: string) => boolean {
  if (range === EVERYWHERE) return () => true;
  const familyOf = (ip: string) => (isIP(ip) === 6 ? 'ipv6' : 'ipv4');
  const [ip = '', bits] = range.split('/');
  const list = new BlockList();
  list.addSubnet(ip, Number(bits), familyOf(ip));
  return (host) => isIP(host) !== 0 && list.check(host, familyOf(host));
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
  const steps = handshake(proxy, host, port, (bytes) => socket.write(bytes));
  let wanted = 0;
  const fail = (why: string): void =>
    void socket.destroy(new Error(`the SOCKS proxy ${proxy.host}:${proxy.port} ${why}`));
  const ended = (): void => fail('closed the connection');
  const advance = (bytes: Buffer): void => {
    const step = steps.next(bytes);
    if (!step.done) wanted = step.value;
    else {
      wanted = 0;
      socket.off('readable', read).off('end', ended);
      if (step.value === undefined) connected();
      else fail(step.value);
    }
  };
  const read = (): void => {
    while (wanted > 0) {
      const bytes: Buffer | null = socket.read(wanted);
      if (bytes === null || bytes.length < wanted) return;
      advance(bytes);
    }
  };
  return socket
    .once('connect', () => advance(Buffer.alloc(0)))
    .on('readable', read)
    .on('end', ended);
}

/** Yields how many bytes it needs next, and is resumed with them. Returns what went wrong, if anything did. */
function* handshake(
  { username, password }: SocksProxy,
  host: string,
  port: number,
  write: (bytes: Buffer) => void,
): Generator<number, string | undefined, Buffer> {
  const methods = username === '' ? [NO_LOGIN] : [NO_LOGIN, PASSWORD_LOGIN];
  write(Buffer.from([VERSION, methods.length, ...methods]));
  const [version, method] = yield 2;
  if (version !== VERSION) return 'does not speak SOCKS 5';
  if (!methods.includes(method!)) return 'asks for another kind of login';
  if (method === PASSWORD_LOGIN) {
    write(Buffer.from([1, ...withLength(username), ...withLength(password)]));
    if ((yield 2)[1] !== 0) return 'refuses the name or the password';
  }
  if (Buffer.byteLength(host) > MAX_TEXT_BYTES) return 'cannot be given so long a host name';
  const target =
    isIP(host) === 0 ? [HOST_NAME, ...withLength(host)] : [isIP(host) === 4 ? IPV4 : IPV6, ...ipBytes(host)];
  write(Buffer.from([VERSION, CONNECT, 0, ...target, port >> 8, port & 0xff]));
  const [, reply, , kind] = yield 4;
  if (reply !== 0) return `cannot connect, and gives the reason ${reply}`;
  // The answer ends with the proxy's own address and port, which are of no use here.
  const addressBytes = kind === HOST_NAME ? (yield 1)[0]! : kind === IPV6 ? 16 : 4;
  yield addressBytes + 2;
  return undefined;
}

function withLength(text: string): number[] {
  const bytes = Buffer.from(text);
  if (bytes.length > MAX_TEXT_BYTES) throw new RangeError(`SOCKS takes at most ${MAX_TEXT_BYTES} bytes for a text`);
  return [bytes.length, ...bytes];
}

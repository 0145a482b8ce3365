// Opens listening ports, and decides whether a port is taken.
//
// Linux refuses to listen on 127.0.0.1 while another program has that port on all addresses, and the other way round.
// macOS and Windows allow both listeners, and give new connections to the listener with the more specific address. A
// server could then silently take the local clients of a running broker. So on those systems a port is also taken if
// something accepts a connection there. Linux gets no such connection, because the sidecar of a service mesh can accept
// connections on every port.

import { type AddressInfo, Server } from 'node:net';
import { errorText, GantryError, systemClock } from '../common/index.ts';
import { dial } from './dial.ts';

export interface WantedPort {
  /** Undefined stands for all addresses. */
  readonly host: string | undefined;
  /** 0 stands for any free port. */
  readonly port: number;
  /** What an error says about the port's setting, such as "listenPort, broker.conf line 7". */
  readonly from?: string;
  /** The command-line option that chooses another port. If it is given, an error ends with advice. */
  readonly option?: string;
}

const FIRST_UNPRIVILEGED_PORT = 1024;
/** The kernel accepts a connection for even a busy program at once. Older Windows needs 2 s to refuse a connection. */
const CONNECT_MS = 500;
const LOOPBACK_OF: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' };
const LOOPBACK = /^(localhost|::1|127(\.\d+){3})$/;

/** Returns the address at which this machine reaches a listener on `host`. */
export function localAddressOf(host: string): string {
  return LOOPBACK_OF[host] ?? host;
}

/** Makes `server` listen, and returns its port. @throws GantryError PORT_TAKEN or ADDRESS */
export async function listenOn(server: Server, wanted: WantedPort, backlog?: number): Promise<number> {
  const listen = (): Promise<void> =>
    new Promise((resolve, reject) => {
      server.on('error', reject).listen({ host: wanted.host, port: wanted.port, backlog }, resolve);
    });
  // The ports of a simulated network are not those of this machine, and follow the rules of Linux.
  await reservePort(wanted, listen, server instanceof Server ? process.platform : 'linux');
  return (server.address() as AddressInfo).port;
}

/**
 * Runs `bind` unless another program already serves the port, and turns its failure into one line for the operator.
 * @throws GantryError PORT_TAKEN or ADDRESS
 */
export async function reservePort(
  wanted: WantedPort,
  bind: () => Promise<void>,
  platform: string = process.platform,
): Promise<void> {
  const { host = '0.0.0.0', port, from, option } = wanted;
  const name = `port ${port} on ${host}${from === undefined ? '' : ` (${from})`}`;
  const taken = (reason: string, advice: string, cause?: unknown): GantryError => {
    const ending = option === undefined ? '' : `; ${advice} with ${option}`;
    return new GantryError('PORT_TAKEN', `${name} ${reason}${ending}`, { cause });
  };
  const inUse = (cause?: unknown): GantryError =>
    taken('is in use', 'stop the other program, or choose another port', cause);

  if ((platform === 'darwin' || platform === 'win32') && (await isServedLocally(host, port))) throw inUse();
  try {
    await bind();
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (code === 'EADDRINUSE') throw inUse(cause);
    if (code === 'EACCES' && port < FIRST_UNPRIVILEGED_PORT && platform !== 'win32') {
      throw taken('may not be used by this user', `choose a port from ${FIRST_UNPRIVILEGED_PORT} on`, cause);
    }
    // Windows gives this answer for the ranges that Hyper-V reserves, and for a port that a program holds exclusively.
    if (code === 'EACCES') throw taken('is in use or reserved by the system (EACCES)', 'choose another port', cause);
    const advice = '; set bindAddress or --host to an address of this machine, or to 0.0.0.0 for all of them';
    const text = `cannot listen on ${name}: ${code ?? errorText(cause)}${option === undefined ? '' : advice}`;
    throw new GantryError('ADDRESS', text, { cause });
  }
}

/** Connects only to loopback addresses, because any other address might not belong to this machine. */
async function isServedLocally(host: string, port: number): Promise<boolean> {
  if (port === 0) return false;
  // A listener on all IPv6 addresses serves IPv4 clients too.
  const addresses = (host === '::' ? [host, '0.0.0.0'] : [host]).map(localAddressOf);
  const answers = addresses.filter((address) => LOOPBACK.test(address)).map((address) => accepts(address, port));
  return (await Promise.all(answers)).includes(true);
}

function accepts(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    const socket = dial({ host, port, timeout: CONNECT_MS }, undefined, () => end(true));
    socket.on('error', () => end(false));
    // After a long turn of the event loop, timers run before the system's answer is read. So wait for that read.
    socket.on('timeout', () => systemClock.soon(() => end(false)));
  });
}

// Behind a mapped port, a broker advertises an address that leads nowhere inside its own container. So it tells the
// commands of `docker exec` where it listens, over a socket beside that of the health check.

import { connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { readySocket } from './ready-socket.ts';

export interface PortMapping {
  readonly advertised: string;
  readonly host: string;
  readonly port: number;
}

const ANSWER_MS = 3000;

/** `mapping` returns undefined while the advertised address is the broker's own. */
export function servePortMapping(mapping: () => PortMapping | undefined): void {
  const path = readySocket();
  if (path === undefined) return;
  const server = createServer((socket) => {
    socket.on('error', () => {}).unref();
    socket.end(JSON.stringify(mapping() ?? null), () => socket.destroy());
  });
  // Of several brokers in one container, only the first gets the name.
  server.on('error', () => {});
  server.listen(`${path}-mapping`).unref();
}

/** Resolves with undefined if no broker behind a mapped port answers in this container. */
export async function askPortMapping(): Promise<PortMapping | undefined> {
  const path = readySocket();
  if (path === undefined) return undefined;
  const socket = connect(`${path}-mapping`).setTimeout(ANSWER_MS, () => socket.destroy());
  try {
    return JSON.parse(await text(socket)) ?? undefined;
  } catch {
    return undefined;
  }
}

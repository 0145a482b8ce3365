// Tells the image's health check whether this process is ready. The socket is in Linux's abstract namespace, so it needs
// no port, password, certificate or writable folder, and works with every command line.

import { readlinkSync } from 'node:fs';
import { createServer } from 'node:net';
import type { Logger } from '../../common/index.ts';

export const READY = 'ready';

/** Containers that share a network also share these names, so the name includes the namespace of processes. */
export function readySocket(): string | undefined {
  const name = process.env['GANTRY_HEALTH_SOCKET'];
  if (!name || process.platform !== 'linux') return undefined;
  try {
    return `\0${name}-${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    return `\0${name}`;
  }
}

/** The event loop that serves clients also answers here, so a server that hangs gives no answer. */
export function serveReadiness(whyNotReady: () => Promise<string | undefined>, logger: Logger): void {
  const path = readySocket();
  if (path === undefined) return;
  const server = createServer(async (socket) => {
    socket.on('error', () => {}).unref();
    socket.end((await whyNotReady()) ?? READY, () => socket.destroy());
  });
  server.on('error', ({ code }: NodeJS.ErrnoException) =>
    logger.warn(`the health check cannot reach this process: ${code}`),
  );
  server.listen(path).unref();
}

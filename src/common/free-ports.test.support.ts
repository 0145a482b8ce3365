// Ports for brokers and name servers on loopback. A Java broker takes four neighbours: its port, two below for its second
// listener, one above for replication, so ports are given out in blocks. GANTRY_INTEROP_PORTS=FROM-TO moves the range.
//
// The range lies below the ephemeral ports. An ephemeral port that a test releases for its server can go to any socket of
// the machine before that server listens.
//
// A port also looks free while its server is still starting, or is down between a kill and a restart. So the fifth port of
// a block is its lock: whoever listens on that one owns the block, in this process or in another.

import { createServer, type Server } from 'node:net';

const BLOCK = 5;

export interface PortSource {
  /** A port P, with P - 2 to P + 1 free as well. With `blocks`, the same holds for P + 5, P + 10 and so on. */
  take(blocks?: number): Promise<number>;
}

/** Its ports go to nobody else until they are released. */
export interface PortLease extends PortSource {
  release(): Promise<void>;
}

/** Goes round a range, and gives out ports that are neither in use nor leased. */
export class Ports implements PortSource {
  readonly #from: number;
  readonly #blocks: number;
  #next: number;

  constructor(range: string | undefined = process.env['GANTRY_INTEROP_PORTS'], seed: number = process.pid) {
    const [from, to] = (range ?? '21000-21999').split('-').map(Number);
    if (from === undefined || to === undefined || !(to - from >= BLOCK)) {
      throw new Error(`not a range of ports: ${range}`);
    }
    this.#from = from;
    this.#blocks = Math.floor((to - from + 1) / BLOCK);
    this.#next = seed % this.#blocks;
  }

  /** Without a lease, the port may be given out again when its turn has come round. */
  async take(blocks = 1): Promise<number> {
    const lease = this.lease();
    return await lease.take(blocks).finally(() => lease.release());
  }

  lease(): PortLease {
    const locks: Server[] = [];
    return { take: (blocks = 1) => this.#lockNext(blocks, locks), release: () => closeAll(locks.splice(0)) };
  }

  async #lockNext(blocks: number, locks: Server[]): Promise<number> {
    for (let tried = 0; tried < this.#blocks; tried++) {
      const first = this.#next + blocks > this.#blocks ? 0 : this.#next;
      this.#next = first + blocks;
      const ports = Array.from({ length: blocks }, (_, n) => this.#from + (first + n) * BLOCK + 2);
      const taken = await listenOnAll(ports.map((port) => port + 2));
      if (taken === undefined) continue;
      // Only the owner of a block may probe it: a server that starts during a probe finds its port in use.
      const probes = await listenOnAll(ports.flatMap((port) => [port - 2, port - 1, port, port + 1]));
      await closeAll(probes ?? taken);
      if (probes === undefined) continue;
      locks.push(...taken);
      return ports[0]!;
    }
    throw new Error('no free ports');
  }
}

/** The port of host:port. */
export function portOf(addr: string): number {
  return Number(addr.slice(addr.lastIndexOf(':') + 1));
}

/** Listens on all of the ports, or on none. */
async function listenOnAll(ports: readonly number[]): Promise<Server[] | undefined> {
  const servers = (await Promise.all(ports.map(listen))).filter((server) => server !== undefined);
  if (servers.length === ports.length) return servers;
  await closeAll(servers);
  return undefined;
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    // A client of an earlier server may still dial the port, and its open connection would hold up the close.
    const server = createServer((socket) => socket.destroy()).unref();
    server.once('error', () => resolve(undefined));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}

async function closeAll(servers: readonly Server[]): Promise<void> {
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
}

// Two DNS servers on the loopback address that can fall silent, and a resolver that asks them. The system's resolver
// can't be given other servers without privileges, so it is replaced by one that waits as glibc does.

import { createSocket } from 'node:dgram';
import dns from 'node:dns/promises';
import { once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import { isIP } from 'node:net';

/** Servers know each other by this name. Every name has the loopback address. */
export const NAME = 'servers.chaos.test';
const LOOPBACK = '127.0.0.1';
/** glibc waits this long for a server before it asks the next. */
const TIMEOUT_MS = 5000;
const HEADER_BYTES = 12;
/** A record of type A for the name in the question, with no time to live. */
const RECORD = Buffer.from([0xc0, HEADER_BYTES, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1]);

export class DnsServers {
  readonly ports: number[] = [];
  /** So many servers, counted from the first, don't answer. */
  silent = 0;
  /** The number of queries that got no answer. */
  unanswered = 0;

  async start(): Promise<this> {
    for (const at of [0, 1]) {
      const socket = createSocket('udp4').unref();
      socket.on('message', (query, { address, port }) => {
        if (at < this.silent) this.unanswered++;
        else socket.send(answerTo(query), port, address);
      });
      await once(socket.bind(0, LOOPBACK), 'listening');
      this.ports.push(socket.address().port);
    }
    return this;
  }
}

function answerTo(query: Buffer): Buffer {
  const question = query.subarray(HEADER_BYTES, query.indexOf(0, HEADER_BYTES) + 5);
  const header = Buffer.from([query[0]!, query[1]!, 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]);
  return Buffer.concat([header, question, RECORD]);
}

/** From now on, this process asks the servers at these ports for every name. With no ports, it knows the answer. */
export function resolveAt(ports: readonly number[]): void {
  const addressOf = async (host: string): Promise<string> => {
    if (isIP(host) > 0) return host;
    if (ports.length === 0) return LOOPBACK;
    for (const port of ports) {
      const resolver = new dns.Resolver({ timeout: TIMEOUT_MS, tries: 1 });
      resolver.setServers([`${LOOPBACK}:${port}`]);
      const [address] = await resolver.resolve4(host).catch(() => []);
      if (address !== undefined) return address;
    }
    throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${host}`), { code: 'EAI_AGAIN' });
  };
  Object.assign(dns, {
    async lookup(host: string, options?: { all?: boolean }) {
      const address = await addressOf(host);
      const found = { address, family: isIP(address) };
      return options?.all ? [found] : found;
    },
  });
  syncBuiltinESMExports();
}

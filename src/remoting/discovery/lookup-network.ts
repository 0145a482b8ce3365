// The two queries that find name servers: one to the DNS, and one to an HTTP server. Tests pass their own.

import { lookup } from 'node:dns/promises';
import { GantryError, systemLookup } from '../../common/index.ts';

export interface LookupNetwork {
  /** Returns all IP addresses of a host name. */
  resolve(host: string): Promise<string[]>;
  /** Returns the body of the answer to a GET. Rejects unless the status is 200 and the body has at most `maxBytes`. */
  get(url: string, maxBytes: number, signal: AbortSignal): Promise<string>;
}

export const nodeLookupNetwork: LookupNetwork = {
  // The list of name servers keeps its last addresses itself, and reports a failure. So it asks the resolver directly.
  resolve: async (host) => (await lookup(host, { all: true })).map(({ address }) => address),

  async get(url, maxBytes, signal) {
    const { get } = url.startsWith('https:') ? await import('node:https') : await import('node:http');
    return new Promise((resolve, reject) => {
      const refuse = (why: string): void => {
        reject(new GantryError('BODY', why));
        request.destroy();
      };
      // Without an agent the connection ends with the answer, and so keeps no process alive.
      const request = get(url, { agent: false, signal, lookup: systemLookup.forSockets }, (response) => {
        response.on('error', () => refuse('its answer breaks off'));
        if (response.statusCode !== 200) return refuse(`it answers with the status ${response.statusCode}`);
        const chunks: Buffer[] = [];
        let size = 0;
        response.on('data', (chunk: Buffer) => {
          size += chunk.length;
          if (size > maxBytes) refuse(`its answer has more than ${maxBytes} bytes`);
          else chunks.push(chunk);
        });
        response.on('end', () => resolve(Buffer.concat(chunks).toString('utf8')));
      });
      request.on('error', reject);
    });
  },
};

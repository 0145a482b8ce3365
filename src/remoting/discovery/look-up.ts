// Asks the DNS or an address server once, and checks the answer. RocketMQ calls the latter DefaultTopAddressing.

import { isIPv4 } from 'node:net';
import { GantryError, type NameServerLookup, splitEntries } from '../../common/index.ts';
import { addressText } from '../index.ts';
import type { LookupNetwork } from './lookup-network.ts';

const MAX_ANSWER_BYTES = 65_536;
/** A broker keeps a connection to each name server, so one answer may name only this many. */
const MAX_ADDRESSES = 64;
const ADDRESS = /^(?:[\w.-]{1,253}|\[[\da-f:.]{2,45}\]):(\d{1,5})$/i;

/** Returns at least one `host:port`, or rejects with the reason. */
export async function lookUp(lookup: NameServerLookup, network: LookupNetwork, signal: AbortSignal): Promise<string[]> {
  const addresses =
    lookup.kind === 'dns'
      ? withPort(await network.resolve(lookup.host), lookup.port)
      : addressesIn(await network.get(lookup.url, MAX_ANSWER_BYTES, signal));
  if (addresses.length === 0) throw new GantryError('BODY', 'its answer is empty');
  if (addresses.length > MAX_ADDRESSES) {
    throw new GantryError('BODY', `it names ${addresses.length} of them, and at most ${MAX_ADDRESSES} are allowed`);
  }
  return addresses;
}

/**
 * A server with both kinds of address must not count twice, so IPv6 is used only where there is no IPv4. The addresses
 * are sorted, because many DNS servers rotate them.
 */
function withPort(ips: readonly string[], port: number): string[] {
  const usable = ips.some(isIPv4) ? ips.filter(isIPv4) : ips;
  return usable.map((ip) => addressText(ip, port)).sort();
}

/**
 * As in RocketMQ, only the first line is read. An error never quotes the answer, because with a wrong URL the answer
 * could be another server's confidential data.
 */
function addressesIn(body: string): string[] {
  const text = body.trim();
  if (text.startsWith('<')) throw new GantryError('BODY', 'it answers with HTML instead of host:port;host:port');
  const addresses = splitEntries(text.split(/[\r\n]/, 1)[0]!).map((entry) => entry.replace(/^http:\/\//, ''));
  for (const address of addresses) {
    const port = Number(ADDRESS.exec(address)?.[1]);
    if (!(port >= 1 && port <= 65_535)) throw new GantryError('BODY', 'its answer is not host:port;host:port');
  }
  return addresses;
}

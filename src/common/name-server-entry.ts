// A list of name servers, such as namesrvAddr, has semicolons between its entries. Most entries are addresses. Two
// kinds stand for addresses that must be looked up:
//
//   dns://namesrv.example:9876                   every IP address of that name, with that port
//   http://example:8080/rocketmq/nsaddr          the list that this address server answers with
//
// RocketMQ has settings for both instead, and Gantry turns these settings into entries.

export type NameServerLookup =
  | { readonly kind: 'dns'; readonly host: string; readonly port: number }
  | { readonly kind: 'http'; readonly url: string };

/** As in RocketMQ, an address server listens on this port unless its address includes a port. */
const ADDRESS_SERVER_PORT = 8080;

/** Splits a list at its semicolons, and leaves out empty entries. */
export function splitEntries(list: string): string[] {
  return list
    .split(';')
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '');
}

/**
 * Returns what an entry asks to look up, or undefined if it is neither of the two kinds. A URL needs a path, because
 * RocketMQ's clients take `http://host:port` as the address of a name server. The URL must not hold a password, because
 * it appears in log lines.
 */
export function lookupOf(entry: string): NameServerLookup | undefined {
  const dns = /^dns:\/\/([\w.-]+):(\d{1,5})$/.exec(entry);
  if (dns !== null) {
    const port = Number(dns[2]);
    return port >= 1 && port <= 65_535 ? { kind: 'dns', host: dns[1]!, port } : undefined;
  }
  return /^https?:\/\/[^/@\s]+\/\S+$/.test(entry) && URL.canParse(entry) ? { kind: 'http', url: entry } : undefined;
}

/** Returns the URL at which RocketMQ asks the address server `host` or `host:port` for a group of name servers. */
export function addressServerUrl(domain: string, subGroup: string): string {
  return `http://${/:\d+$/.test(domain) ? domain : `${domain}:${ADDRESS_SERVER_PORT}`}/rocketmq/${subGroup || 'nsaddr'}`;
}

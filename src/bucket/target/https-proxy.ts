// Sends HTTPS through the proxy that HTTPS_PROXY names, in a tunnel, so that the proxy sees neither data nor
// credentials. Plain HTTP never takes a proxy, and so neither does a request to a metadata service.

import { Agent, type AgentOptions } from 'node:https';
import { BlockList, isIP } from 'node:net';
import { systemLookup } from '../../common/index.ts';
import { BucketError } from './bucket.ts';
import type { Environment } from './s3-address.ts';

/** A connection that the proxy has not opened in this time is given up. An idle one is closed after it too. */
const PROXY_TIMEOUT_MS = 20_000;

/** @throws BucketError */
export function httpsAgentFor(server: URL, env: Environment, given: AgentOptions = {}): Agent {
  const proxy = proxyFor(server, env);
  const tunnel = proxy && { proxyEnv: { HTTPS_PROXY: proxy.href }, timeout: PROXY_TIMEOUT_MS };
  return new Agent({ lookup: systemLookup.forSockets, ...given, ...tunnel });
}

/** Returns undefined if the server is reached directly. @throws BucketError */
export function proxyFor(server: URL, env: Environment): URL | undefined {
  const given = env['https_proxy'] || env['HTTPS_PROXY'];
  const exempt = (env['no_proxy'] || env['NO_PROXY'] || '').toLowerCase().split(/[\s,]+/);
  if (!given || server.protocol !== 'https:' || exempt.some((entry) => covers(entry, server))) return undefined;
  const text = given.includes('://') ? given : `http://${given}`;
  if (/^https?:/.test(text) && URL.canParse(text) && !/%(?![\da-f]{2})/i.test(text)) return new URL(text);
  throw new BucketError(
    'refusing',
    `HTTPS_PROXY must be http(s)://[USER:PASSWORD@]HOST[:PORT], or NO_PROXY must name ${server.hostname}`,
  );
}

/** An entry of NO_PROXY is `*`, a domain with all names in it, an address, or a network such as 10.0.0.0/8. */
function covers(entry: string, { hostname, port }: URL): boolean {
  const address = hostname.replace(/^\[|\]$/g, '');
  const [, network = '', bits] = /^(.+)\/(\d+)$/.exec(entry) ?? [];
  if (isIP(address) !== 0 && isIP(network) === isIP(address)) {
    const list = new BlockList();
    const family = isIP(address) === 4 ? 'ipv4' : 'ipv6';
    list.addSubnet(network, Math.min(Number(bits), family === 'ipv4' ? 32 : 128), family);
    return list.check(address, family);
  }
  const domain = entry.replace(/^\*?\./, '').replace(new RegExp(`:${port || 443}$`), '');
  return entry === '*' || entry === address || (domain !== '' && `.${hostname}`.endsWith(`.${domain}`));
}

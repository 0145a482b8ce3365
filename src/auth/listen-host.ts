// Chooses where `gantry start` and a broker in a program listen, if nobody has said so.

import { isIP } from 'node:net';
import { splitEntries } from '../common/index.ts';
import { addressMatcher } from '../remoting/index.ts';

/** Returns whether an address or a host name stands for this machine alone. */
export function isLocalHost(host: string): boolean {
  return host.toLowerCase() === 'localhost' || addressMatcher(['127.0.0.0/8', '::1'])(host);
}

/**
 * Returns the loopback, unless the user has named an outside address: one of this broker, or one of the other servers of
 * its cluster. Each of `others` is the value of a setting, which may be a list and may have ports.
 */
export function defaultListenHost(
  brokerIP1: string | undefined,
  others: ReadonlyArray<string | null | undefined>,
): string {
  const own = hostOf(brokerIP1 || '127.0.0.1');
  const hosts = [own, ...others.flatMap((text) => splitEntries(text ?? '')).map(hostOf)];
  if (!hosts.every(isLocalHost)) return '0.0.0.0';
  return isIP(own) === 0 ? '127.0.0.1' : own;
}

function hostOf(address: string): string {
  return isIP(address) === 0 ? address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '') : address;
}

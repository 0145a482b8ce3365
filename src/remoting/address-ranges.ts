import { BlockList, isIP } from 'node:net';
import { plainIp } from './address.ts';

/** Returns whether the text is an IP address, or a range such as 10.0.0.0/8. */
export function isAddressRange(text: string): boolean {
  const [, ip = '', bits = '0'] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  return isIP(ip) !== 0 && Number(bits) <= (isIP(ip) === 4 ? 32 : 128);
}

/** Returns a test for addresses. All ranges must have passed `isAddressRange`. */
export function addressMatcher(ranges: readonly string[]): (ip: string) => boolean {
  // In a single list, an IPv6 range such as ::/0 would also match IPv4 addresses.
  const lists = { ipv4: new BlockList(), ipv6: new BlockList() };
  for (const range of ranges) {
    const [ip = '', bits] = range.split('/');
    const family = familyOf(ip);
    if (bits === undefined) lists[family].addAddress(ip, family);
    else lists[family].addSubnet(ip, Number(bits), family);
  }
  let lastIp = '';
  let matches = false;
  return (ip) => {
    if (ip === lastIp) return matches;
    const plain = plainIp(ip);
    const family = familyOf(plain);
    lastIp = ip;
    matches = isIP(plain) !== 0 && lists[family].check(plain, family);
    return matches;
  };
}

function familyOf(ip: string): 'ipv4' | 'ipv6' {
  return isIP(ip) === 6 ? 'ipv6' : 'ipv4';
}

import { isIP } from 'node:net';
import { ipBytes, plainIp } from '../remoting/index.ts';

/** Returns whether the text is an IP address, or a range such as 10.0.0.0/8. */
export function isAddressRange(text: string): boolean {
  const [, ip = '', bits = '0'] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  return isIP(ip) !== 0 && Number(bits) <= (isIP(ip) === 4 ? 32 : 128);
}

/** Returns a test for addresses. All ranges must have passed `isAddressRange`. */
export function addressMatcher(ranges: readonly string[]): (ip: string) => boolean {
  const prefixes = ranges.map((range) => {
    const [ip, bits] = range.split('/');
    return bitsOf(ip!).slice(0, bits === undefined ? undefined : 1 + Number(bits));
  });
  let lastIp = '';
  let matches = false;
  return (ip) => {
    if (ip === lastIp) return matches;
    const bits = isIP(ip) === 0 ? '' : bitsOf(plainIp(ip));
    lastIp = ip;
    matches = prefixes.some((prefix) => bits.startsWith(prefix));
    return matches;
  };
}

/** Returns the family, 4 or 6, followed by the address in binary digits. */
function bitsOf(ip: string): string {
  return ipBytes(ip).reduce((bits, byte) => bits + byte.toString(2).padStart(8, '0'), String(isIP(ip)));
}

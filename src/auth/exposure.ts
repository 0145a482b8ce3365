import { addressMatcher } from './address-ranges.ts';

/** Whether other machines can reach a server that listens on this address. */
function isExposed(host: string): boolean {
  return host !== 'localhost' && !addressMatcher(['127.0.0.0/8', '::1'])(host);
}

/** The warning for a server that other machines can use without a password; undefined if they can't. */
export function exposureWarning(host: string, authenticates: boolean): string | undefined {
  if (authenticates || !isExposed(host)) return undefined;
  return (
    `listening on ${host} without access control, so anyone who reaches it can read and change everything: ` +
    'set authenticationEnabled=true and authorizationEnabled=true (docs/security.md), or use --host 127.0.0.1'
  );
}

/** The warning for a broker whose log other machines can copy in spite of access control. */
export function replicaExposureWarning(host: string, isRestricted: boolean): string | undefined {
  if (isRestricted || !isExposed(host)) return undefined;
  return (
    `serving replicas on ${host} without a password, so anyone who reaches their port has access to all messages: ` +
    'set gantryHaAllowedAddresses to the addresses of the replicas, or to 127.0.0.1 if there are none'
  );
}

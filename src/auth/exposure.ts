// Warns of servers that other machines can use without a password.

import type { Findings, Logger } from '../common/index.ts';
import { addressMatcher } from './address-ranges.ts';

/** Returns whether other machines can reach a server that listens on this address. */
function isExposed(host: string): boolean {
  return host !== 'localhost' && !addressMatcher(['127.0.0.0/8', '::1'])(host);
}

/** Returns the warning for a server that other machines can use without a password, or undefined if they can't. */
export function exposureWarning(host: string, authenticates: boolean): string | undefined {
  if (authenticates || !isExposed(host)) return undefined;
  return (
    `listening on ${host} without access control, so anyone who reaches it can read and change everything: ` +
    'set authenticationEnabled=true and authorizationEnabled=true (docs/operate/security.md), or use --host 127.0.0.1'
  );
}

/** Returns the warning for a name server or controller that other machines can change without a password. */
export function changeExposureWarning(host: string, server: string, requiresSignature: boolean): string | undefined {
  if (requiresSignature || !isExposed(host)) return undefined;
  return (
    `the ${server} listens on ${host} and asks for no signature, so anyone who reaches it can take brokers out of ` +
    `service: set gantrySignatureRequired=true in the ${server}'s own file (docs/operate/security.md)`
  );
}

/**
 * Logs what other machines can do on a broker without a password. If the broker is open to them altogether, the warning
 * is also returned. If it has access control but its port for replicas is open, a finding is raised, because the
 * operator evidently means to keep others out.
 */
export function reportExposure(
  broker: { readonly host: string; readonly authenticates: boolean; readonly hasOpenReplicaPort: boolean },
  logger: Logger,
  findings: Findings,
): string | undefined {
  const { authenticates, hasOpenReplicaPort, host } = broker;
  const exposure = exposureWarning(host, authenticates);
  if (exposure !== undefined) logger.warn(exposure);
  else if (hasOpenReplicaPort && isExposed(host)) {
    findings.raise({
      id: 'replica-port-open',
      severity: 'warning',
      text: `The replication port on ${host} bypasses access control: whoever can connect to it can read all messages.`,
      advice:
        'Set gantryHaLoginRequired=true if all replicas are Gantry brokers. Otherwise name the replicas in ' +
        'gantryHaAllowedAddresses or gantryHaTrustedSubjects (docs/operate/security.md).',
    });
  }
  return exposure;
}

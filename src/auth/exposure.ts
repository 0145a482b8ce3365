// Warns of servers that other machines can use without a password: those without any protection, and those whose
// settings open a port again.

import type { Findings, Logger } from '../common/index.ts';
import { isLocalHost } from './listen-host.ts';
import type { SecurityPolicy } from './security-policy.ts';

/** Returns the warning for a server that other machines can use without a password, or undefined if they can't. */
export function exposureWarning(host: string, authenticates: boolean): string | undefined {
  if (authenticates || isLocalHost(host)) return undefined;
  return (
    `listening on ${host} without access control, so anyone who reaches it can read and change everything: ` +
    'set authenticationEnabled=true and authorizationEnabled=true (docs/operate/security.md), or use --host 127.0.0.1'
  );
}

/** Returns the warning for a name server or controller that other machines can change without a password. */
export function changeExposureWarning(host: string, server: string, requiresSignature: boolean): string | undefined {
  if (requiresSignature || isLocalHost(host)) return undefined;
  return (
    `the ${server} listens on ${host} and asks for no signature, so anyone who reaches it can take brokers out of ` +
    `service: set innerClientAuthenticationCredentials and gantrySignatureRequired=true in its file (docs/operate/security.md)`
  );
}

/**
 * Logs what other machines can do on a broker without a password. If the broker is open to them altogether, the warning
 * is also returned. If it has access control but a setting opens its port for replicas, a finding is raised.
 */
export function reportExposure(
  { auth, replicas }: SecurityPolicy,
  { hasReplicaPort, host }: { readonly host: string; readonly hasReplicaPort: boolean },
  logger: Logger,
  findings: Findings,
): string | undefined {
  const hasOpenReplicaPort = hasReplicaPort && replicas.gate === 'anybody' && replicas.addresses.length === 0;
  const exposure = exposureWarning(host, auth.authentication.enabled);
  if (exposure !== undefined) logger.warn(exposure);
  else if (hasOpenReplicaPort && !isLocalHost(host)) {
    findings.raise({
      id: 'replica-port-open',
      severity: 'warning',
      text: `The replication port on ${host} bypasses access control: whoever can connect to it can read all messages.`,
      advice:
        'Remove gantryHaLoginRequired=false. Java slaves are then admitted by their addresses (docs/operate/security.md).',
    });
  }
  return exposure;
}

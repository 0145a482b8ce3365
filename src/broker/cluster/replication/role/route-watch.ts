// Lets a master notice within a second that a name server doesn't list it as master. A former master can take its
// place there: Java's name servers don't know about terms, and any name server that has just started trusts the first
// master that registers. In RocketMQ, clients then find no master until the real master's next periodic registration.

import { MASTER_ID } from '../../../../remoting/index.ts';
import type { Member, Registration } from './member.ts';
import { registeredMembers } from './registered-members.ts';

export type RouteWatchDependencies = Pick<
  Member,
  'config' | 'peerClock' | 'logger' | 'role' | 'reach' | 'brokerAddress' | 'findings' | 'failStop'
>;

const CHECK_INTERVAL_MS = 500;
const TIMEOUT_MS = 3000;
/** The conflict counts as lasting once this many checks in a row have found another master. */
const LASTING_CHECKS = 10;
const FINDING = 'master-not-routed';

/**
 * Returns the function that ends the watch. `isElected` says that this master was elected, and so takes precedence over any other broker.
 */
export function watchRoute(deps: RouteWatchDependencies, registration: Registration, isElected: boolean): () => void {
  const { brokerAddress, config, findings, peerClock, reach, role } = deps;
  const busy = new Set<string>();
  const misses = new Map<string, number>();
  const isMaster = (): boolean => role.isOnline && !role.isSlave && config.brokerId === MASTER_ID;

  const note = (nameServer: string, named: string | undefined): number => {
    const count = named === brokerAddress || !isMaster() ? 0 : (misses.get(nameServer) ?? 0) + 1;
    misses.set(nameServer, count);
    if (count === 0) findings.clear(FINDING, nameServer);
    if (count !== LASTING_CHECKS) return count;
    findings.raise({
      id: FINDING,
      subject: nameServer,
      severity: 'warning',
      text: `The name server ${nameServer} names ${named ?? 'nobody'} as the master of ${config.brokerName}, and not this broker.`,
      advice: 'Make sure that no other broker group, and no second master, has this brokerName.',
    });
    return count;
  };

  const check = async (nameServer: string): Promise<void> => {
    const server = { invoke: reach.invoke, nameServers: () => [nameServer] };
    const named = (await registeredMembers(server, config, TIMEOUT_MS)).get(MASTER_ID);
    const count = note(nameServer, named);
    // This broker displaces another master only at the second check. By then it would know if it had been replaced
    // itself. Masters with fixed roles never displace one another, or two of them would take the route from each other
    // for ever.
    if (named === undefined ? count > 0 : isElected && count > 1) await registration.registerAt(nameServer);
  };

  const timer = peerClock.every(CHECK_INTERVAL_MS, () => {
    for (const nameServer of registration.knownAt()) {
      if (!isMaster()) note(nameServer, undefined);
      if (!isMaster() || busy.has(nameServer)) continue;
      busy.add(nameServer);
      // The registration itself reports a name server that fails.
      void check(nameServer)
        .catch(() => {})
        .finally(() => busy.delete(nameServer));
    }
  });
  return () => timer.cancel();
}

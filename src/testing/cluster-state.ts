// Judges the members of a test cluster: who is the master of a group, who reaches whom, and whether a group is ready.

import type { Member } from './cluster-member.ts';
import type { Way } from './switchboard.ts';

/** Returns a group's master. If two members believe that they are the master, it is the one that was elected later. */
export function masterOf(group: readonly Member[]): Member | undefined {
  const epochOf = ({ broker }: Member): number => broker.internals.topics.dataVersion.stateVersion;
  return group.filter(({ role }) => role === 'master').sort((a, b) => epochOf(b) - epochOf(a))[0];
}

/**
 * Says whether bytes pass from `caller` to a port. Any port that no member listens on belongs to the controller or the
 * name server.
 */
export function wayBetween(members: readonly Member[], caller: Member, port: number): Way {
  const called = members.find((member) => member.listensOn(port));
  // Nothing passes a partition, not even the news that the other end is dead.
  const isApart = caller.side !== (called?.side ?? 0);
  if (caller.state === 'killed') return 'cut';
  if (isApart || caller.state === 'paused' || called?.state === 'paused') return 'held';
  return called?.state === 'killed' ? 'cut' : 'open';
}

/**
 * Returns what keeps a group from being ready, or undefined. It is ready when it has a master, and the brokers that are
 * in sync with it are exactly those that run. `routed` is the master's address according to the name server.
 */
export function whyNotReady(group: readonly Member[], routed: string | undefined): string | undefined {
  const { brokerName } = group[0]!;
  const running = group.filter(({ state }) => state === 'running');
  const master = masterOf(running);
  if (master === undefined) return `${brokerName} has no master that runs (${statesOf(group)})`;
  if (routed !== master.address) return `the name server does not name ${master.name} as the master of ${brokerName}`;
  const { internals: context, ha } = master.broker;
  if (context.pop.pending.queries.isRebuilding) return `${master.name} is still counting its unfinished jobs`;
  if (ha === undefined || !('syncStateSet' in ha)) return undefined;
  const inSync = ha.syncStateSet?.members ?? [];
  const { minInSyncReplicas } = context.store.config;
  const behind = running.find((member) => {
    const { config, role } = member.broker.internals;
    return (
      member !== master &&
      !(role.isSlave && role.hasMaster && role.masterAddr === master.address && inSync.includes(config.brokerId))
    );
  });
  if (behind !== undefined) return `${behind.name} is not in sync with ${master.name}`;
  if (running.length < minInSyncReplicas) {
    return `${brokerName} refuses sends, since minInSyncReplicas is ${minInSyncReplicas} (${statesOf(group)})`;
  }
  return inSync.length > running.length ? `${master.name} still waits for a broker that is unavailable` : undefined;
}

export function statesOf(group: readonly Member[]): string {
  return group.map(({ name, state }) => `${name} is ${state}`).join(', ');
}

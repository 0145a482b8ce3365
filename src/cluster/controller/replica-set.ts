// The controller's durable state is one immutable value for each broker name. A change replaces the whole value.

import { assert } from '../../common/index.ts';
import type { LogStart } from '../../protocol/index.ts';
import type { ElectionHeader, MasterHeader, SyncStateSet } from './protocol.ts';

export interface Replica {
  readonly id: number;
  readonly address: string;
  readonly registerCheckCode: string;
  /** Read this through `isReplaced`. */
  readonly replacedBy?: number | undefined;
}

export interface ReplicaSet {
  readonly clusterName: string;
  readonly brokerName: string;
  readonly replicas: readonly Replica[];
  readonly nextBrokerId: number;
  readonly masterBrokerId?: number | undefined;
  /** This is 0 until the first election. */
  readonly masterEpoch: number;
  readonly syncStateSet: readonly number[];
  readonly syncStateSetEpoch: number;
  /** Read this through `eligibleOf`. */
  readonly eligible?: Eligible | undefined;
  /** The controller had forgotten this set, and no master has told it who is in sync. The next election clears this. */
  readonly isRelearned?: true | undefined;
  /** When a master was first elected that may lack messages. It stays until an operator acknowledges it. */
  readonly uncleanAtMs?: number | undefined;
  /** Where the log of the last master began, if that master has reported it. */
  readonly masterLog?: (LogStart & { readonly id: number }) | undefined;
}

/** The replicas outside the sync state set that have every acknowledged message. eligible.ts has the rules. */
export interface Eligible {
  /** The ids are in the order in which the replicas have left the set. */
  readonly ids: readonly number[];
  /**
   * The list is valid only for this epoch of the set. A controller of an earlier release changes the set, and carries
   * the list along unchanged.
   */
  readonly setEpoch: number;
  /** This many masters have given up their role for lack of slaves since the set fell below its minimum. */
  readonly yields: number;
}

/** The new value of a replica set. Without `set` it is removed. */
export interface Change {
  readonly brokerName: string;
  readonly set?: ReplicaSet;
}

export const FIRST_BROKER_ID = 1;
export const MAX_REPLICAS = 256;

export function emptySet(clusterName: string, brokerName: string): ReplicaSet {
  return {
    clusterName,
    brokerName,
    replicas: [],
    nextBrokerId: FIRST_BROKER_ID,
    masterEpoch: 0,
    syncStateSet: [],
    syncStateSetEpoch: 0,
  };
}

export function replicaOf(set: ReplicaSet, id: number | undefined): Replica | undefined {
  return set.replicas.find((replica) => replica.id === id);
}

/** Tells whether an empty store has taken this replica's place, and the replica has not registered since. */
export function isReplaced(set: ReplicaSet, id: number): boolean {
  const replica = replicaOf(set, id);
  // A controller of an earlier release leaves `replacedBy` set even if the replica registers again at another address.
  return replica?.replacedBy !== undefined && replicaOf(set, replica.replacedBy)?.address === replica.address;
}

/**
 * Adds a replica with a new store. Only a new store at a known address means that the earlier store there is gone.
 * Replicas that have an identity may pass addresses among themselves, as pods do.
 */
export function withNewStore(set: ReplicaSet, replica: Replica): ReplicaSet {
  const [former, ...more] = set.replicas.filter(
    ({ address, id }) => address === replica.address && !isReplaced(set, id),
  );
  // If several replicas were last seen at this address, it is unknown whose store was emptied.
  if (former === undefined || more.length > 0) return withReplica(set, replica);
  return withReplica(withReplica(set, { ...former, replacedBy: replica.id }), replica);
}

/** Tells whether another replica has moved to this replica's last address, and so answers there in its place. */
export function isAddressReused(set: ReplicaSet, { address, id }: Replica): boolean {
  const hasMoved = ({ registerCheckCode: code }: Replica): boolean => code !== '' && !code.startsWith(`${address};`);
  return (
    !isReplaced(set, id) &&
    set.replicas.some((other) => other.id !== id && other.address === address && hasMoved(other))
  );
}

export function withReplica(set: ReplicaSet, replica: Replica): ReplicaSet {
  const replicas = [...set.replicas.filter(({ id }) => id !== replica.id), replica].sort((a, b) => a.id - b.id);
  return { ...set, replicas, nextBrokerId: Math.max(set.nextBrokerId, replica.id + 1) };
}

export function eligibleOf({ eligible, syncStateSetEpoch }: ReplicaSet): readonly number[] {
  return eligible?.setEpoch === syncStateSetEpoch ? eligible.ids : [];
}

export function withSyncStateSet({ eligible: _, ...set }: ReplicaSet, syncStateSet: readonly number[]): ReplicaSet {
  return { ...set, syncStateSet, syncStateSetEpoch: set.syncStateSetEpoch + 1 };
}

/**
 * A new master is the only replica in sync. Without a master, the sync state set stays, because it says who may become
 * the next master.
 */
export function withMaster(set: ReplicaSet, masterBrokerId: number | undefined): ReplicaSet {
  const next = { ...set, masterBrokerId, masterEpoch: set.masterEpoch + 1 };
  return masterBrokerId === undefined ? next : withSyncStateSet(next, [masterBrokerId]);
}

/** Asserts the rules that every decision of the controller keeps. */
export function assertSuccessor(before: ReplicaSet, next: ReplicaSet): void {
  const step = next.masterBrokerId === before.masterBrokerId ? 0 : 1;
  assert(next.masterEpoch >= before.masterEpoch + step, 'the master epoch never falls, and rises with a new master');
  assert(next.syncStateSetEpoch >= before.syncStateSetEpoch, 'the epoch of a sync state set never falls');
  // A set that came from a Java controller's log or from heartbeats may have broken the rule before this decision.
  assert(isMasterInSync(next) || !isMasterInSync(before), 'the master is in the sync state set');
}

function isMasterInSync({ masterBrokerId, syncStateSet }: ReplicaSet): boolean {
  return masterBrokerId === undefined || syncStateSet.includes(masterBrokerId);
}

export function masterHeaderOf(set: ReplicaSet): MasterHeader {
  const { masterBrokerId, masterEpoch, syncStateSetEpoch } = set;
  return { masterBrokerId, masterAddress: replicaOf(set, masterBrokerId)?.address, masterEpoch, syncStateSetEpoch };
}

export function electionHeaderOf(set: ReplicaSet): ElectionHeader {
  return { ...masterHeaderOf(set), gantryUnclean: set.uncleanAtMs !== undefined };
}

export function syncStateSetOf(set: ReplicaSet): SyncStateSet {
  const { syncStateSet, syncStateSetEpoch } = set;
  const gantryEligible = eligibleOf(set);
  return { syncStateSet, syncStateSetEpoch, ...(gantryEligible.length > 0 && { gantryEligible }) };
}

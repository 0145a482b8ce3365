// Rebuilds what a controller has forgotten, after its store was lost or restored from a backup. The brokers still know
// the state: each heartbeat has an id and an epoch, and that of a Gantry master also has its sync state set. By
// contrast, RocketMQ's brokers are left without a role after such a loss.

import type { BrokerHeartbeat } from './protocol.ts';
import { emptySet, MAX_REPLICAS, type ReplicaSet, replicaOf, withReplica } from './replica-set.ts';

/**
 * Replicas that are down may hold ids above the highest that was heard, so this many ids are skipped before a new one
 * is assigned.
 */
const ID_GAP = 10;
/**
 * The first election after the loss skips this many epochs. A broker ignores an election unless its epoch is above all
 * that it has heard of, and absent brokers may have heard of higher epochs than the others report.
 */
const EPOCH_GAP = 1000;

/**
 * Tells whether the heartbeat shows an election or a change of the sync state set of which the controller knows
 * nothing.
 */
export function isAhead(set: ReplicaSet | undefined, heartbeat: BrokerHeartbeat): boolean {
  if (set === undefined) return true;
  const epoch = epochOf(heartbeat);
  if (epoch !== set.masterEpoch) return epoch > set.masterEpoch;
  const { gantrySyncStateSet, gantrySyncStateSetEpoch = 0 } = heartbeat;
  return gantrySyncStateSet !== undefined && (set.isRelearned || gantrySyncStateSetEpoch > set.syncStateSetEpoch);
}

/**
 * Adds a replica that got its id before the controller lost its state. Returns undefined if there is no room for it.
 */
export function withForgotten(set: ReplicaSet, id: number, address: string): ReplicaSet | undefined {
  if (set.replicas.length >= MAX_REPLICAS) return undefined;
  const nextBrokerId = id < set.nextBrokerId ? set.nextBrokerId : id + 1 + ID_GAP;
  return { ...withReplica(set, { id, address, registerCheckCode: '' }), nextBrokerId };
}

export function forgottenSet(clusterName: string, brokerName: string): ReplicaSet {
  return { ...emptySet(clusterName, brokerName), isRelearned: true };
}

/** Returns the replica set as the latest heartbeats of its living brokers describe it. */
export function relearned(before: ReplicaSet | undefined, heard: readonly BrokerHeartbeat[]): ReplicaSet {
  let set = before ?? forgottenSet(heard[0]!.clusterName, heard[0]!.brokerName);
  for (const { brokerId, brokerAddr } of heard) {
    if (replicaOf(set, brokerId) === undefined) set = withForgotten(set, brokerId, brokerAddr) ?? set;
  }
  if (!heard.some((heartbeat) => isAhead(before, heartbeat))) return set;
  for (const { brokerId, brokerAddr: address } of heard) {
    const replica = replicaOf(set, brokerId);
    if (replica !== undefined) set = withReplica(set, { ...replica, address });
  }
  const masterEpoch = Math.max(set.masterEpoch, ...heard.map(epochOf));
  const [master] = heard
    .filter((one) => one.gantrySyncStateSet !== undefined && epochOf(one) === masterEpoch)
    .sort((a, b) => (b.gantrySyncStateSetEpoch ?? 0) - (a.gantrySyncStateSetEpoch ?? 0));
  // A master that runs keeps its role, so its clients notice nothing.
  return {
    ...set,
    masterEpoch,
    masterBrokerId: master?.brokerId,
    syncStateSet: master?.gantrySyncStateSet ?? [],
    syncStateSetEpoch: master?.gantrySyncStateSetEpoch ?? set.syncStateSetEpoch,
    eligible: undefined,
    isRelearned: master === undefined ? true : undefined,
  };
}

/**
 * Returns the replica set on which the first election after the loss builds. Both of its epochs are higher than any
 * that a broker may know.
 */
export function beyondForgotten(set: ReplicaSet): ReplicaSet {
  const masterEpoch = set.masterEpoch + EPOCH_GAP;
  const syncStateSetEpoch = Math.max(set.syncStateSetEpoch, masterEpoch * EPOCH_GAP);
  return { ...set, masterEpoch, syncStateSetEpoch, isRelearned: undefined };
}

function epochOf({ epoch, gantryMasterEpoch = 0 }: BrokerHeartbeat): number {
  return Math.max(epoch, gantryMasterEpoch);
}

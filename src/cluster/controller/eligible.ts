// Keeps track of the replicas that have left the sync state set and still have every acknowledged message. Kafka calls
// them eligible leader replicas (KIP-966).
//
// A master whose set is smaller than minInSyncReplicas acknowledges and confirms nothing. So whoever was in the set
// when it fell below that minimum misses nothing until the set has reached the minimum again, even across elections.
//
// A slave that cannot follow its master asks the other slaves every second, on their listenPort, and tells the
// controller which of them answer. If minInSyncReplicas of them could form a set, the master yields after 5 s. If the
// new master gets no slaves either, the next eligible replica is tried. The wait doubles each time, up to 80 s.

import { eligibleOf, type ReplicaSet, replicaOf } from './replica-set.ts';

/**
 * A master without enough slaves keeps its role for this long. The time doubles with each master that has given up its
 * role for that reason.
 */
const FIRST_YIELD_MS = 5000;
const MAX_YIELD_MS = 80_000;

/** Returns the replicas that have every acknowledged message. */
export function electable(set: ReplicaSet): number[] {
  return [...eligibleOf(set), ...set.syncStateSet];
}

/**
 * Returns `next`, whose sync state set has changed, with the replicas that stay eligible. `minInSync` is the size below
 * which the master of `next` acknowledges nothing. It is undefined if that master makes no such promise.
 */
export function withEligible(before: ReplicaSet, next: ReplicaSet, minInSync: number | undefined): ReplicaSet {
  const isShort = next.syncStateSet.length < (minInSync ?? 0);
  const ids = electable(before).filter((id) => !next.syncStateSet.includes(id) && replicaOf(next, id) !== undefined);
  if (!isShort || ids.length === 0) return next;
  return { ...next, eligible: { ids, setEpoch: next.syncStateSetEpoch, yields: yieldsOf(before) } };
}

export function afterYield(set: ReplicaSet): ReplicaSet {
  return { ...set, eligible: set.eligible && { ...set.eligible, yields: set.eligible.yields + 1 } };
}

/** The back-off prevents constant elections in a group whose slaves can reach none of its masters. */
export function yieldAfterMs(set: ReplicaSet): number {
  return Math.min(MAX_YIELD_MS, FIRST_YIELD_MS * 2 ** yieldsOf(set));
}

function yieldsOf(set: ReplicaSet): number {
  return eligibleOf(set).length > 0 ? set.eligible!.yields : 0;
}

// Tells which replicas lack old messages of the last master, as after syncFromLastFile or early deletion. Electing such
// a replica counts as an unclean election. The replica set keeps where that master's log began, since it is needed when
// the master is gone.
//
// - A complete candidate is elected instead. If `allAckInSyncStateSet` is off or all members have restarted, the
//   complete candidate must also have the newest messages of the incomplete replica. Otherwise the controller waits.
// - If the last master had deleted files early too, a member needs only half of that master's log. This lets a group
//   fail over when all its disks are nearly full.
// - Each member uses its own retention time to decide whether the missing messages would have expired. Unless that
//   is set, a member that has restarted and not heard from a master since assumes that they were unread.
// - The last master, the candidate and the controller must run Gantry.
//
// A master with a bad disk does not hand its role to a replica that lacks old messages.

import { type LogStart, losesOldLog } from '../../protocol/index.ts';
import type { Liveness } from './liveness.ts';
import type { BrokerHeartbeat } from './protocol.ts';
import type { ReplicaSet } from './replica-set.ts';

/** Returns the set with the start of its master's log, or undefined if that is on record already. */
export function withMasterLog(set: ReplicaSet, liveness: Liveness): ReplicaSet | undefined {
  const { brokerName, masterBrokerId: id = -1, masterLog: known } = set;
  const heartbeat = liveness.latest(brokerName, id);
  if (heartbeat === undefined) return undefined;
  const start = logStartOf(heartbeat);
  const masterLog = start && { id, ...start };
  const isKnown = known?.id === masterLog?.id && known?.begin === start?.begin && known?.isPartial === start?.isPartial;
  return isKnown ? undefined : { ...set, masterLog };
}

export function lacksMasterLog({ brokerName, masterLog }: ReplicaSet, liveness: Liveness, id: number): boolean {
  const candidate = liveness.latest(brokerName, id);
  if (masterLog === undefined || !candidate?.gantryLacksBefore) return false;
  // A former master that is back may have deleted more meanwhile.
  const master = logStartOf(liveness.latest(brokerName, masterLog.id)) ?? masterLog;
  return losesOldLog({ begin: candidate.gantryLacksBefore, isPartial: true }, candidate.maxOffset, master);
}

function logStartOf(heartbeat: BrokerHeartbeat | undefined): LogStart | undefined {
  const { gantryLacksBefore = 0, gantryLogBegin: begin } = heartbeat ?? {};
  return begin === undefined ? undefined : { begin, isPartial: gantryLacksBefore > 0 };
}

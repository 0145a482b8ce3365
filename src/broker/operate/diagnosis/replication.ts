import type { BrokerContext } from '../../broker-context.ts';
import type { ReplicationState } from './types.ts';

export type ReplicationSource = Pick<BrokerContext, 'config' | 'role' | 'store' | 'watch'>;

export function replicationState({ config, role, store, watch }: ReplicationSource): ReplicationState {
  const info = watch.server?.haInfo();
  const state = { role: store.config.brokerRole, brokerId: config.brokerId, hasSnapshot: true };
  if (role.isSlave) {
    const address = role.masterAddr ?? info?.haClientRuntimeInfo.masterAddr;
    const master = { address, connected: address !== undefined && role.isFollowing(), error: info?.gantryProblem };
    const { lacksSnapshot, origin, trust } = store.replication.standing;
    // A new DLedger member may be on probation for a moment longer. If the leader is lost then, nobody is elected.
    const isOnProbation = store.config.enableDLegerCommitLog && origin === undefined && trust === 'waiting';
    const hasSnapshot = !lacksSnapshot && !(isOnProbation && master.connected);
    return { ...state, replicas: [], needed: 0, master, hasSnapshot };
  }
  const ledger = watch.server?.ledgerInfo();
  if (ledger !== undefined) return { ...state, ...ledger, master: undefined };
  const replicas = (info?.haConnectionInfo ?? []).map(({ addr, diff, gantryLearner, inSync }) => ({
    address: addr,
    behindBytes: Math.max(0, diff),
    inSync,
    ...(gantryLearner && diff <= store.config.haMaxGapNotInSync && { isCurrentLearner: true }),
  }));
  return { ...state, replicas, needed: info === undefined ? 0 : neededSlaves(store), master: undefined };
}

function neededSlaves({ config, statistics }: ReplicationSource['store']): number {
  if (!config.enableControllerMode) return statistics.neededReplicas;
  return Math.max(config.minInSyncReplicas, config.allAckInSyncStateSet ? 1 : config.inSyncReplicas) - 1;
}

// Names the written settings by which a broker gives up acknowledged messages. People often copy them from RocketMQ's
// sample files without meaning to, so every start says which are in force.

import { FOR_EVER_HOURS } from '../../protocol/index.ts';
import { isConfirmedByOthers, type MessageStore } from '../../store/index.ts';
import type { BrokerConfig } from './broker-config.ts';

/** Returns the line for the log, or undefined if the broker gives up nothing. */
export function lossySettingsText(
  broker: BrokerConfig,
  { config: store, isGiven }: Pick<MessageStore, 'config' | 'isGiven'>,
): string | undefined {
  // With a bucket, a file that leaves the disk can still be read.
  const hasBucket = broker.gantryBucket !== '';
  const isSyncMaster = store.brokerRole === 'SYNC_MASTER' && !isConfirmedByOthers(store);
  const mayElectLateReplica = store.enableControllerMode && !store.allAckInSyncStateSet;
  const lossOf = {
    fileReservedTime: !hasBucket && store.fileReservedTime < FOR_EVER_HOURS && 'unread messages expire',
    cleanFileForciblyEnable: store.cleanFileForciblyEnable && 'a short disk deletes unread messages',
    gantryLocalReservedBytes: !hasBucket && store.gantryLocalReservedBytes > 0 && 'a long log loses unread messages',
    gantryBucketReservedHours: hasBucket && 'unread messages expire in the bucket',
    flushDiskType: store.flushDiskType === 'ASYNC_FLUSH' && 'a power failure loses the last messages',
    inSyncReplicas: (isSyncMaster || mayElectLateReplica) && store.inSyncReplicas <= 1 && 'a send waits for no slave',
    allAckInSyncStateSet: mayElectLateReplica && 'a failover can lose the last messages',
    gantryUncleanElections: store.gantryUncleanElections && 'a replica that lacks messages may become master',
    transactionCheckMax: 'an undecided transaction is parked',
    gantrySubscriptionGracePeriodMs:
      broker.gantrySubscriptionGracePeriodMs >= 0 && 'members with different filters skip messages',
  };
  const values: Record<string, unknown> = { ...broker, ...store };
  const named = Object.entries(lossOf)
    .filter(([key, loss]) => loss !== false && isGiven(key))
    .map(([key, loss]) => `${key}=${values[key]} (${loss})`);
  if (named.length === 0) return undefined;
  return `written settings give up acknowledged messages: ${named.join(', ')}; "gantry config unset KEY" takes one back`;
}

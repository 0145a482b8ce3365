// Decides which replicas must have a message before its send is answered, where the user has not written it. With
// RocketMQ's defaults, neither a SYNC_MASTER nor a controller's master waits for any slave.

import { isSlaveRole } from '../common/index.ts';
import { type IsGiven, isConfirmedByOthers, type MessageStoreConfig } from './store-config.ts';

/**
 * Returns a copy of `given` whose `inSyncReplicas` and `allAckInSyncStateSet` always read as the values in force. They
 * are worked out at each read, because a request may write either setting or change the role.
 */
export function withAcknowledgers(given: MessageStoreConfig, isGiven: IsGiven): MessageStoreConfig {
  let { allAckInSyncStateSet, inSyncReplicas, ...others } = given;
  const config = others as MessageStoreConfig;
  const waitsForSlave = (): boolean => {
    // A master with a fixed role is a slave while it copies its log back, and it needs the same slaves afterwards.
    const role = isSlaveRole(config.brokerRole) ? given.brokerRole : config.brokerRole;
    return role === 'SYNC_MASTER' && !isConfirmedByOthers(config);
  };
  return Object.defineProperties(config, {
    inSyncReplicas: {
      enumerable: true,
      get: () => (!isGiven('inSyncReplicas') && waitsForSlave() ? 2 : inSyncReplicas),
      set: (value: number) => {
        inSyncReplicas = value;
      },
    },
    allAckInSyncStateSet: {
      enumerable: true,
      get: () =>
        allAckInSyncStateSet ||
        (config.enableControllerMode && !isGiven('allAckInSyncStateSet') && !isGiven('inSyncReplicas')),
      set: (value: boolean) => {
        allAckInSyncStateSet = value;
      },
    },
  });
}

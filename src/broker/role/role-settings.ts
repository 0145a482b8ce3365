// The broker's settings about masters, slaves and controllers. src/common/config explains each of them.

export interface RoleSettings {
  /** The address that replicas connect to; null: brokerIP1. */
  brokerIP2: string | null;
  totalReplicas: number;
  offsetCheckInSlave: boolean;
  gantrySlaveSyncInterval: number;
  lockInStrictMode: boolean;
  enableSlaveActingMaster: boolean;
  enableRemoteEscape: boolean;
  skipPreOnline: boolean;
  compatibleWithOldNameSrv: boolean;
  syncBrokerMemberGroupPeriod: number;
  brokerHeartbeatInterval: number;
  brokerNotActiveTimeoutMillis: number;
  controllerAddr: string;
  fetchControllerAddrByDnsLookup: boolean;
  controllerHeartBeatTimeoutMills: number;
  syncBrokerMetadataPeriod: number;
  syncControllerMetadataPeriod: number;
  brokerElectionPriority: number;
  storePathBrokerIdentity: string | null;
}

export function defaultRoleSettings(): RoleSettings {
  return {
    brokerIP2: null,
    totalReplicas: 1,
    offsetCheckInSlave: false,
    gantrySlaveSyncInterval: 3000,
    lockInStrictMode: false,
    enableSlaveActingMaster: false,
    enableRemoteEscape: false,
    skipPreOnline: false,
    compatibleWithOldNameSrv: true,
    syncBrokerMemberGroupPeriod: 1000,
    brokerHeartbeatInterval: 1000,
    brokerNotActiveTimeoutMillis: 10_000,
    controllerAddr: '',
    fetchControllerAddrByDnsLookup: false,
    controllerHeartBeatTimeoutMills: 10_000,
    syncBrokerMetadataPeriod: 5000,
    syncControllerMetadataPeriod: 10_000,
    brokerElectionPriority: 2_147_483_647,
    storePathBrokerIdentity: null,
  };
}

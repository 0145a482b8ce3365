/** What `mqadmin haStatus` shows. RocketMQ: HARuntimeInfo. */
export type HARuntimeInfo = {
  master: boolean;
  masterCommitLogMaxOffset: number;
  inSyncSlaveNums: number;
  haConnectionInfo: Array<{
    addr: string;
    slaveAckOffset: number;
    diff: number;
    inSync: boolean;
    transferredByteInSecond: number;
    transferFromWhere: number;
  }>;
  haClientRuntimeInfo: {
    masterAddr?: string;
    transferredByteInSecond: number;
    maxOffset: number;
    lastReadTimestamp: number;
    lastWriteTimestamp: number;
    masterFlushOffset: number;
  };
  /** On a slave: why it does not follow. On a master: why the last slave that connected was refused. */
  gantryProblem?: string;
  /** On a master with a fixed role: the places at which a slave may cut its log. */
  gantryForks?: number[];
};

/** What `mqadmin haStatus` shows. RocketMQ calls this HARuntimeInfo. */
export type HARuntimeInfo = {
  master: boolean;
  masterCommitLogMaxOffset: number;
  inSyncSlaveNums: number;
  haConnectionInfo: Array<{
    addr: string;
    slaveAckOffset: number;
    diff: number;
    inSync: boolean;
    /** @internal The slave has `asyncLearner`. */
    gantryLearner?: boolean;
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
  /** A slave says here why it does not follow. A master says why the last slave that connected was refused. */
  gantryProblem?: string;
  /** On a master with a fixed role, the offsets at which a slave may truncate its log. */
  gantryForks?: number[];
};

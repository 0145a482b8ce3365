// Defines what a controller reports to its metrics.

/** The names that RocketMQ's metrics use. */
export type ElectionResult = 'new_master_elected' | 'keep_current_master' | 'no_master_elected';

export interface ControllerEvents {
  /** As in RocketMQ, a request counts as a success even if it is answered with a refusal. */
  requestHandled(code: number, succeeded: boolean, ms: number): void;
  /**
   * Called when the append of a decision to the Raft log ends. It has succeeded if a majority has the decision on disk.
   */
  appended(succeeded: boolean, ms: number): void;
  electionEnded(cluster: string, brokerName: string, result: ElectionResult): void;
}

export interface ControllerStatistics {
  /** The role is `ended` once the controller has stopped or its disk has failed. */
  readonly role: 'follower' | 'pre-candidate' | 'candidate' | 'leader' | 'ended';
  readonly storeBytes: number;
  /** The number of brokers of each name whose heartbeats this controller gets. */
  readonly living: ReadonlyArray<{ cluster: string; brokerName: string; count: number }>;
}

// Defines what a controller tells its metrics.

/** The names that RocketMQ's metrics use. */
export type ElectionResult = 'new_master_elected' | 'keep_current_master' | 'no_master_elected';

export interface ControllerEvents {
  /** As in RocketMQ, a request counts as a success even if it is answered with a refusal. */
  requestHandled(code: number, succeeded: boolean, ms: number): void;
  /** A decision was given to the log. It has succeeded if a majority has it on disk. */
  appended(succeeded: boolean, ms: number): void;
  electionEnded(cluster: string, brokerName: string, result: ElectionResult): void;
}

export interface ControllerFigures {
  /** A controller has ended after its stop, or a failure of its disk. */
  readonly role: 'follower' | 'pre-candidate' | 'candidate' | 'leader' | 'ended';
  readonly storeBytes: number;
  /** The number of brokers of each name whose heartbeats this controller gets. */
  readonly living: ReadonlyArray<{ cluster: string; brokerName: string; count: number }>;
}

// What a tool gives to a move.

import type { ClusterAccess } from '../../index.ts';

/** The part of a Gantry broker's report that says what a group has not consumed. */
export interface GroupReport {
  readonly mode?: string | undefined;
  readonly order?: unknown;
  /** The counts may lack unfinished jobs, as for a while after the broker's start. */
  readonly hasUncountedJobs?: boolean | undefined;
  readonly topics: ReadonlyArray<{
    readonly topic: string;
    readonly lag: number;
    readonly retrying?: number | undefined;
    readonly retryOf?: string | undefined;
  }>;
}

export interface MoveAccess extends ClusterAccess {
  groupReport(address: string, group: string): Promise<GroupReport | undefined>;
}

import type { PerFullLevel } from './disk-monitor.ts';

/** Holds what replication has decided, for the parts of the store that obey it. */
export class ReplicaState {
  /** Whether the confirm offset depends on other brokers, as it does under a controller or in a DLedger group. */
  readonly isShared: boolean;
  /**
   * Whether bytes may wait for replicas. That is also true of a master with a fixed role, once a slave has followed it.
   */
  mayWait: boolean;
  /** Nothing above this offset is dispatched. It is Infinity if this broker's disk alone decides. */
  limit: number;
  /** An answer waits for this many replicas. */
  needed: number;
  /** Why there are too few replicas to accept messages. It is undefined while there are enough. */
  shortage: string | undefined;
  /** Beyond these ends of the log, the slaves that this master can't do without reach the levels of a full disk. */
  diskEnds: PerFullLevel | undefined;
  /** Called as soon as more of the log is written or synced, before it is dispatched. */
  onWritten: (() => void) | undefined;

  constructor(isShared: boolean, confirmed: number, needed: number) {
    this.needed = needed;
    this.isShared = isShared;
    this.mayWait = isShared;
    this.limit = isShared ? confirmed : Number.POSITIVE_INFINITY;
  }
}

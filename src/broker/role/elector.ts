// What a master needs to have another replica elected in its place.

/** Whoever chooses the master of a group: a controller, or the members of a DLedger group. */
export interface Elector {
  readonly kind: 'controller' | 'dledger';
  /** Returns the other brokers of the group. @throws GantryError if they can't be found out */
  replicas(): Promise<Replica[]>;
  /** So many brokers, the master included, must be in sync for a send to succeed. */
  neededReplicas(): number;
  /**
   * Asks for this replica as master. Resolves with the reason of a refusal, after which the master certainly stays.
   * Rejects if the outcome is not known.
   */
  elect(id: number): Promise<string | undefined>;
  /** Finds out who is master now, in case the news of an election does not come by itself. */
  refresh?(): void;
}

export interface Replica {
  /** Its brokerId while it is a slave. */
  readonly id: number;
  /** Clients reach it here. It is undefined if no name server knows a member of a DLedger group. */
  readonly address: string | undefined;
  readonly inSync: boolean;
}

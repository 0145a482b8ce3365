// What a master needs to have another replica elected in its place.

/** Whoever chooses the master of a group: a controller, or the members of a DLedger group. */
export interface Elector {
  /** The addresses of the controllers, if the group has any. */
  readonly controllers?: readonly string[];
  readonly kind: 'controller' | 'dledger';
  /** Whether this broker is a master from which a slave copies. It is known without a controller. */
  readonly hasSlaves: boolean;
  /** Returns the other brokers of the group. @throws GantryError if they can't be determined */
  replicas(): Promise<Replica[]>;
  /** This many brokers, the master included, must be in sync for a send to succeed. */
  neededReplicas(): number;
  /**
   * Asks for the replica `id` to be elected. If that is refused, resolves with the reason, and the current master is
   * certain to remain master. Rejects if the outcome is not known.
   */
  elect(id: number): Promise<string | undefined>;
  /** Finds out who is master now, in case the news of an election does not come by itself. */
  refresh?(): void;
}

export interface Replica {
  /** Its brokerId while it is a slave. */
  readonly id: number;
  /** The replica's address for clients. It is undefined for a member of a DLedger group that no name server knows. */
  readonly address: string | undefined;
  readonly inSync: boolean;
}

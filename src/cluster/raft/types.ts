// "§" refers to a section of the Raft paper (extended version), and "thesis §" to a section of Ongaro's dissertation.

/** The address of each voting member, by its id. */
export type Members = Readonly<Record<string, string>>;

/**
 * An entry holds either a command, or the list of members that applies from this entry on. The first entry has the
 * index 1.
 */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly command?: string;
  readonly members?: Members;
}

/** The state after all entries up to `index`. */
export interface Snapshot {
  readonly index: number;
  readonly term: number;
  readonly members: Members;
  readonly state: string;
}

export interface Ballot {
  readonly term: number;
  readonly votedFor?: string | undefined;
}

/**
 * One atomic write. A snapshot replaces the whole log. `entries` replaces everything from its first entry's index on.
 */
export interface Write {
  readonly ballot: Ballot;
  readonly snapshot?: Snapshot | undefined;
  readonly entries: readonly Entry[];
}

/** The sum of all writes. */
export interface Saved extends Write {
  readonly snapshot: Snapshot;
}

export interface VoteRequest {
  readonly type: 'vote';
  /** In a pre-vote, this is the term that the sender would begin. */
  readonly term: number;
  readonly pre: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

export interface VoteReply {
  readonly type: 'voted';
  readonly term: number;
  readonly pre: boolean;
  readonly granted: boolean;
}

export interface Append {
  readonly type: 'append';
  readonly term: number;
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
  /** The leader's latest read. The reply repeats it. */
  readonly read: number;
}

export interface Accepted {
  readonly type: 'accepted';
  readonly term: number;
  readonly index: number;
  readonly read: number;
}

export interface Rejected {
  readonly type: 'rejected';
  readonly term: number;
  readonly prevIndex: number;
  /** The follower's last entry that could still be in the leader's log. */
  readonly hintIndex: number;
  readonly hintTerm: number;
}

export type Message =
  | VoteRequest
  | VoteReply
  | Append
  | Accepted
  | Rejected
  | { readonly type: 'snapshot'; readonly term: number; readonly snapshot: Snapshot };

export interface Envelope {
  readonly from: string;
  readonly to: string;
  readonly message: Message;
}

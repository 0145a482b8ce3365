// These are the requests and answers of DLedger 0.3.2, with its names. wire.ts turns them into frames.
//
// Among Gantry's own fields:
//
// - `gantry`: the sender is a Gantry broker.
// - `gantryPreVoteTerm`: a pre-vote for this term; `term` is -1, so that a Java member changes nothing.
// - `gantryLostEnd`: in a vote, whether the voter's log may have lost its end, so that the new leader may lack
//   committed entries. Without the field, that is assumed of a Java member, and under `ASYNC_FLUSH`.

export const LedgerRequest = {
  METADATA: 50_000,
  VOTE: 51_001,
  HEART_BEAT: 51_002,
  PUSH: 51_004,
  LEADERSHIP_TRANSFER: 51_005,
} as const;

export const LedgerCode = {
  SUCCESS: 200,
  NETWORK_ERROR: 302,
  UNKNOWN_GROUP: 400,
  UNKNOWN_MEMBER: 401,
  EXPIRED_TERM: 403,
  NOT_LEADER: 404,
  INCONSISTENT_STATE: 406,
  INCONSISTENT_TERM: 407,
  INCONSISTENT_LEADER: 409,
  UNEXPECTED_ARGUMENT: 411,
  DISK_ERROR: 414,
  TERM_NOT_READY: 416,
  FALL_BEHIND_TOO_MUCH: 417,
  TAKE_LEADERSHIP_FAILED: 418,
  ILLEGAL_MEMBER_STATE: 504,
  LEADER_TRANSFERRING: 506,
} as const;

export type VoteResult =
  | 'ACCEPT'
  | 'REJECT_EXPIRED_VOTE_TERM'
  | 'REJECT_ALREADY_VOTED'
  | 'REJECT_ALREADY_HAS_LEADER'
  | 'REJECT_TERM_NOT_READY'
  | 'REJECT_SMALL_LEDGER_END_INDEX';

/** The fields of all requests and answers. A missing number means -1. */
export interface Packet {
  readonly group?: string;
  readonly localId?: string;
  readonly remoteId?: string;
  /** In a request for a vote, this is the candidate. */
  readonly leaderId?: string | undefined;
  readonly term?: number;
  readonly code?: number;
  readonly peers?: Readonly<Record<string, string>>;

  readonly ledgerEndIndex?: number;
  readonly ledgerEndTerm?: number;
  readonly voteResult?: VoteResult;

  readonly type?: 'APPEND' | 'COMMIT' | 'COMPARE' | 'TRUNCATE';
  readonly commitIndex?: number;
  /** The entries have the same bytes as in the log. */
  readonly entries?: Uint8Array | undefined;
  readonly index?: number;
  readonly count?: number;
  readonly beginIndex?: number;
  readonly endIndex?: number;

  readonly transferId?: string;
  readonly transfereeId?: string;
  readonly takeLeadershipLedgerIndex?: number;

  /** The sender is a Gantry broker. Java ignores this field and the next ones. */
  readonly gantry?: boolean;
  readonly gantryPreVoteTerm?: number;
  /** In a vote, this says whether the voter's log may have lost its end. */
  readonly gantryLostEnd?: boolean;
  /** In the answer to a heartbeat, this says that the member's disk is full, has failed, or hangs. */
  readonly gantryUnfit?: boolean;
  /** In the answer to a heartbeat, this is the longest time that a write or sync has taken lately. */
  readonly gantryDiskMs?: number;
  /** In the answer to a heartbeat, this is the member's `Ledger.plainLog`. */
  readonly gantryPlainLog?: 'present' | 'missing' | undefined;
  /** In a heartbeat, these are the leader's `LogStart`. */
  readonly gantryLogBegin?: number;
  readonly gantryLogPartial?: boolean;
  /** In the answer to a heartbeat, this says that the member lacks old messages of that log. */
  readonly gantryLacksOld?: boolean;
  /** In the answer to a heartbeat, this says that the member could not take the lead yet. */
  readonly gantryOnProbation?: boolean;
}

export type Reply = (answer: Packet) => void;

/**
 * Requests to one peer arrive in order. `done` is called once, never synchronously. It gets NETWORK_ERROR if no answer
 * comes.
 */
export type Send = (to: string, code: number, request: Packet, done: Reply) => void;

export const TICK_MS = 50;
export const TICKS_PER_SECOND: number = 1000 / TICK_MS;

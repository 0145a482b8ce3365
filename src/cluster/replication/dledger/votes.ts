// Translates between Raft's votes and DLedger's. DLedger has no pre-vote, so a pre-vote is sent as a request for a vote
// in the term -1. A Java member first compares the logs and then refuses that term. Neither step changes its state.

import type { Election, VoteReply, VoteRequest } from '../../raft/index.ts';
import type { Packet, VoteResult } from './protocol.ts';

export function votePacket({ term, pre, lastIndex, lastTerm }: VoteRequest): Packet {
  const last = { ledgerEndIndex: lastIndex, ledgerEndTerm: lastTerm };
  return pre ? { ...last, term: -1, gantryPreVoteTerm: term } : { ...last, term };
}

export function voteReply({ pre, term }: VoteRequest, { voteResult, gantry, term: theirs = -1 }: Packet): VoteReply {
  const granted = pre && !gantry ? voteResult === 'REJECT_EXPIRED_VOTE_TERM' && theirs < term : voteResult === 'ACCEPT';
  return { type: 'voted', pre, granted, term: granted ? term : theirs };
}

export function castVote(election: Election, candidate: string, packet: Packet): VoteResult {
  const { term = -1, gantryPreVoteTerm, ledgerEndIndex: lastIndex = -1, ledgerEndTerm: lastTerm = -1 } = packet;
  const pre = gantryPreVoteTerm !== undefined;
  const request: VoteRequest = { type: 'vote', pre, term: gantryPreVoteTerm ?? term, lastIndex, lastTerm };
  if (election.vote(candidate, request).granted) return 'ACCEPT';
  if (!election.isUpToDate(request)) return 'REJECT_SMALL_LEDGER_END_INDEX';
  if (request.term < election.term) return 'REJECT_EXPIRED_VOTE_TERM';
  return election.leader === undefined ? 'REJECT_ALREADY_VOTED' : 'REJECT_ALREADY_HAS_LEADER';
}

/**
 * Returns whether a voter may have lost committed entries. A Java member does not say, and acknowledges entries before
 * it has synced them. A Gantry member says it in every answer that can help to elect the candidate.
 */
export function mayHaveLostEnd({ gantry, gantryLostEnd }: Packet): boolean {
  return gantryLostEnd ?? gantry !== true;
}

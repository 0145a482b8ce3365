// After its start, a member is on probation until it has found out that it may take a full part in the group. Raft
// assumes that a member remembers its terms and entries, but a member on an empty or restored disk does not. However,
// everything that it has forgotten is known to a majority. So it asks enough other members to be sure that one of them
// belongs to that majority. In a group of three, it asks both others.
//
//   it acknowledges entries   once it has heard their terms, so that it helps no leader that was replaced
//   it votes for a candidate  if none of them has a newer log than the candidate
//   its probation ends        if none of them has a newer log than itself, or it has caught up with the leader
//
// The question is a request for a vote in the term -1. Every member, including a Java one, compares the logs, names its
// term and refuses without changing anything.
//
// A member on its own store continues after gantryElectionWaitMillis if the others don't answer.
//
// That wait can run out while the network is down. So until there has been a leader, it also lasts for 2 s after the
// first contact with another member, or for 10 s if all have answered. The newest log then wins.
//
// In a group of five, a member must hear from three others. A member with an empty store must hear from all others.

import type { ElectionEligibility, Ledger } from '../../../store/index.ts';
import { type Packet, type Reply, TICKS_PER_SECOND } from './protocol.ts';

export interface ProbationHost {
  readonly standing: ElectionEligibility;
  readonly ledger: Ledger;
  readonly others: readonly string[];
  /** Sends a request for a vote. */
  ask(to: string, request: Packet, done: Reply): void;
  observe(term: number): void;
  hasLeader(): boolean;
}

const ASK_TICKS = TICKS_PER_SECOND / 4;
/** An election that nothing holds up is over in this time. */
const ELECTION_TICKS = 5 * TICKS_PER_SECOND;
/** When the network comes up, the answers of the running members arrive within this time of each other. */
const MEETING_TICKS = 2 * TICKS_PER_SECOND;
/** The member with the newest log has stood for election by then, unless it is unable to. */
const NEWEST_LOG_TICKS = 10 * TICKS_PER_SECOND;

export class Probation {
  readonly #host: ProbationHost;
  readonly #needed: number;
  /** Members whose term is known. */
  readonly #heard = new Set<string>();
  /** Members whose log was not newer than ours at some time since our start. */
  readonly #notAhead = new Set<string>();
  /** Members that did not answer the last question. */
  readonly #silent = new Set<string>();
  readonly #asked = new Set<string>();
  /** The first entry of the leader's term that was seen at the end of this log. */
  #entryOfTerm: { readonly term: number; readonly index: number } | undefined;
  #ticks = 0;
  #ticksWithoutLeader = 0;
  /** Counts from the first answer or request of another member. It is Infinity once there has been a leader. */
  #ticksInContact = 0;
  #hasMet = false;

  constructor(host: ProbationHost) {
    const { length } = host.others;
    this.#host = host;
    this.#needed = Math.min(length, (length >> 1) + 1);
    if (length === 0) host.standing.becomeCurrent();
  }

  /**
   * The time limit is meant for absent members. It may have run out while the network was down, so the newest log
   * still gets its chance to win the first election if all members answer.
   */
  get isOver(): boolean {
    const { skipsWait, trust } = this.#host.standing;
    return trust === 'current' || (trust === 'waited' && (skipsWait || !this.#awaitsNewestLog));
  }

  get #awaitsNewestLog(): boolean {
    return this.#ticksInContact < (this.#heard.size === this.#host.others.length ? NEWEST_LOG_TICKS : MEETING_TICKS);
  }

  get mayAcknowledge(): boolean {
    return this.isOver || this.#heard.size >= this.#needed;
  }

  /**
   * Lists the members whose silence keeps this member on probation. A member that has heard from all can still be held
   * up: if the leader dies before this member has caught up, it can't check a candidate against the leader's log, and
   * won't vote.
   */
  get #awaited(): string[] {
    if (!this.mayAcknowledge) return this.#host.others.filter((id) => !this.#heard.has(id));
    return this.isOver || this.#ticksWithoutLeader < ELECTION_TICKS ? [] : [...this.#silent];
  }

  tick(): void {
    const { standing, ledger, others } = this.#host;
    this.#ticksWithoutLeader = this.#host.hasLeader() ? 0 : this.#ticksWithoutLeader + 1;
    if (this.#host.hasLeader()) this.#ticksInContact = Number.POSITIVE_INFINITY;
    else if (this.#hasMet || this.#heard.size > 0) this.#ticksInContact++;
    standing.sayIncomplete(this.#ticksWithoutLeader >= ELECTION_TICKS);
    if (standing.trust === 'current' || this.#ticks++ % ASK_TICKS !== 0) return;
    // A majority of members that have never stored anything is a new group, which may begin without the rest.
    const isNewGroup = ledger.endIndex < 0 && this.#notAhead.size === this.#heard.size;
    if (isNewGroup && standing.isWaitOver && 2 * (this.#heard.size + 1) > others.length + 1) {
      return standing.becomeCurrent();
    }
    const awaited = this.#awaited;
    if (awaited.length === 0) standing.endWaiting();
    else standing.sayWaiting(`the members ${awaited.join(', ')}`);
    for (const id of others) if (!this.#notAhead.has(id)) this.#survey(id);
  }

  /**
   * Notes that another member has sent a request, and so is running. It is asked now, without waiting for the next
   * round of questions.
   */
  met(id: string): void {
    this.#hasMet = true;
    if (!this.isOver && !this.#heard.has(id)) this.#survey(id);
  }

  /**
   * Notes that this log is a prefix of the leader's. It has all committed entries if it reaches the leader's term and
   * commit index. Only entries that are safe on disk count, since a power failure could take the others again.
   */
  followed(term: number, commitIndex: number): void {
    const { ledger, standing } = this.#host;
    if (standing.trust === 'current' || ledger.endTerm !== term) return;
    if (this.#entryOfTerm?.term !== term) this.#entryOfTerm = { term, index: ledger.endIndex };
    if (ledger.safeIndex >= Math.max(commitIndex, this.#entryOfTerm.index)) standing.becomeCurrent();
  }

  /** Given a candidate's request for a vote, finds out whether its log is at least as new as those of the others. */
  check(candidate: string, { ledgerEndIndex = -1, ledgerEndTerm = -1 }: Packet, done: (isFit: boolean) => void): void {
    const asked = this.#host.others.filter((id) => id !== candidate);
    let lacking = this.#needed - 1;
    let open = asked.length;
    if (lacking === 0) return done(true);
    for (const id of asked) {
      this.#compare(id, ledgerEndIndex, ledgerEndTerm, (isNotAhead) => {
        if (lacking === 0) return;
        if (isNotAhead) lacking--;
        if (--open === 0 || lacking === 0) done(lacking === 0);
      });
    }
  }

  #survey(id: string): void {
    const { ledger, others, standing } = this.#host;
    if (this.#asked.has(id)) return;
    this.#asked.add(id);
    const { endIndex, endTerm } = ledger;
    this.#compare(id, endIndex, endTerm, (isNotAhead) => {
      this.#asked.delete(id);
      if (isNotAhead && ledger.safeIndex >= endIndex) this.#notAhead.add(id);
      // Empty members may be a majority only because the group has lost its disks, and one member was restored from a
      // backup.
      if (this.#notAhead.size >= (endIndex < 0 ? others.length : this.#needed)) standing.becomeCurrent();
    });
  }

  /** Tells `done` whether the member has answered that its log is no newer than one with this last entry. */
  #compare(id: string, ledgerEndIndex: number, ledgerEndTerm: number, done: (isNotAhead: boolean) => void): void {
    this.#host.ask(id, { term: -1, ledgerEndIndex, ledgerEndTerm }, ({ voteResult, term = -1 }) => {
      if (voteResult === undefined) this.#silent.add(id);
      else {
        this.#silent.delete(id);
        this.#host.observe(term);
        this.#heard.add(id);
      }
      done(voteResult === 'REJECT_EXPIRED_VOTE_TERM');
    });
  }
}

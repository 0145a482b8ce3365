// Keeps terms and votes, and knows who leads (§5.2). It knows the log only by its last entry, so a DLedger group uses
// it too. The owner makes `ballot` durable before any message leaves.

import { assert, type Random } from '../../common/index.ts';
import type { Ballot, VoteReply, VoteRequest } from './types.ts';

export type RaftRole = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

export interface ElectionHost {
  readonly id: string;
  readonly random: Pick<Random, 'int'>;
  /** A leader counts as lost after this many ticks of silence. */
  electionTicks(): number;
  /** Each member waits longer by a random number of ticks below this. The default is `electionTicks`. */
  spreadTicks?(): number;
  voters(): readonly string[];
  lastEntry(): { readonly index: number; readonly term: number };
  mayLead(): boolean;
  askForVote(to: string, request: VoteRequest): void;
  /** Role, term or leader has changed. */
  changed(): void;
}

/** Returns the greatest value that a majority has reached. Sorts `values`. */
export function majorityValue(values: number[]): number {
  return values.sort(descending)[values.length >> 1]!;
}

const descending = (a: number, b: number): number => b - a;

export class Election {
  role: RaftRole = 'follower';
  leader: string | undefined;
  #ballot: Ballot;
  readonly #host: ElectionHost;
  /** Who voted for this candidate, or who has answered this leader lately. */
  readonly #supporters = new Set<string>();
  #elapsed = 0;
  #timeout = 0;

  constructor(host: ElectionHost, ballot: Ballot) {
    this.#host = host;
    this.#ballot = ballot;
    this.#restartTimer();
  }

  /** The term and the vote in it. Each change makes a new object, so the owner can tell that it must be saved. */
  get ballot(): Ballot {
    return this.#ballot;
  }

  private set ballot(next: Ballot) {
    const { term, votedFor = next.votedFor } = this.#ballot;
    assert(next.term >= term, 'the Raft term never falls');
    assert(next.term > term || next.votedFor === votedFor, 'a Raft member votes only once in a term');
    this.#ballot = next;
  }

  get term(): number {
    return this.ballot.term;
  }

  tick(): void {
    this.#elapsed++;
    if (this.role === 'leader') this.#checkQuorum();
    else if (this.#elapsed >= this.#timeout) this.campaign(true);
  }

  /** Thesis §6.2: a leader that no majority answers steps down, so that clients look elsewhere. */
  #checkQuorum(): void {
    if (this.#hasMajority()) {
      this.#supporters.clear();
      this.#elapsed = 0;
    } else if (this.#elapsed >= this.#host.electionTicks() + this.#spreadTicks) this.stepDown();
  }

  get #spreadTicks(): number {
    return this.#host.spreadTicks?.() ?? this.#host.electionTicks();
  }

  /** Thesis §9.6: a pre-vote changes nobody's term, so a member that was cut off does not replace a leader. */
  campaign(pre: boolean): void {
    const host = this.#host;
    if (!host.mayLead()) {
      this.stepDown();
      return;
    }
    const term = this.term + 1;
    if (!pre) this.ballot = { term, votedFor: host.id };
    this.#become(pre ? 'pre-candidate' : 'candidate', undefined);
    const last = host.lastEntry();
    const request: VoteRequest = { type: 'vote', term, pre, lastIndex: last.index, lastTerm: last.term };
    for (const id of host.voters()) if (id !== host.id) host.askForVote(id, request);
    this.#count();
  }

  /** §5.1: a member that sees a newer term becomes a follower. */
  observe(term: number): void {
    if (term <= this.term) return;
    this.ballot = { term };
    this.stepDown();
  }

  stepDown(): void {
    this.#become('follower', undefined);
  }

  /** Takes note of a message from the leader of `term`. Returns false if that term is over. */
  follow(leader: string, term: number): boolean {
    if (term < this.term) return false;
    this.observe(term);
    if (this.leader !== leader) this.#become('follower', leader);
    this.#elapsed = 0;
    return true;
  }

  /** A follower has answered this leader in its term. */
  answeredBy(id: string): void {
    if (this.role !== 'leader') return;
    this.#supporters.add(id);
    this.#checkQuorum();
  }

  /**
   * The process of `id` has ended. If `id` is the leader, the others campaign without waiting for the usual
   * timeout, two ticks apart.
   */
  suspect(id: string): void {
    if (this.leader !== id) return;
    this.stepDown();
    const others = this.#host.voters().filter((voter) => voter !== id);
    this.#timeout = 2 + 2 * others.sort().indexOf(this.#host.id);
  }

  vote(from: string, request: VoteRequest): VoteReply {
    const { pre, term } = request;
    if (pre) {
      const isLeaderAlive =
        this.role === 'leader' || (this.leader !== undefined && this.#elapsed < this.#host.electionTicks());
      const granted = term > this.term && !isLeaderAlive && this.isUpToDate(request);
      return { type: 'voted', term: granted ? term : this.term, pre, granted };
    }
    this.observe(term);
    // §5.2: a member has one vote in each term.
    const isFree = (this.ballot.votedFor ?? this.leader ?? from) === from;
    const granted = term === this.term && isFree && this.isUpToDate(request);
    if (granted) {
      this.ballot = { term, votedFor: from };
      this.#restartTimer();
    } else if (this.role === 'candidate' && term === this.term) this.#metRival(from);
    return { type: 'voted', term: this.term, pre, granted };
  }

  /**
   * The vote may be split, as it surely is if only these two are left. A whole timeout would double the outage, so both
   * try again soon, two ticks apart. If the rival has won meanwhile, the pre-vote does no harm.
   */
  #metRival(id: string): void {
    this.#timeout = Math.min(this.#timeout, this.#elapsed + (this.#host.id < id ? 2 : 4));
  }

  /** §5.4.1: only a candidate whose log is at least as new as ours gets our vote. */
  isUpToDate({ lastIndex, lastTerm }: VoteRequest): boolean {
    const own = this.#host.lastEntry();
    return lastTerm > own.term || (lastTerm === own.term && lastIndex >= own.index);
  }

  voted(from: string, { term, pre, granted }: VoteReply): void {
    if (!granted) {
      this.observe(term);
      return;
    }
    if (this.role !== (pre ? 'pre-candidate' : 'candidate')) return;
    if (term !== (pre ? this.term + 1 : this.term)) return;
    this.#supporters.add(from);
    this.#count();
  }

  #count(): void {
    if (!this.#hasMajority()) return;
    if (this.role === 'pre-candidate') this.campaign(false);
    else if (this.role === 'candidate') this.#become('leader', this.#host.id);
  }

  #hasMajority(): boolean {
    const voters = this.#host.voters();
    return 2 * voters.filter((id) => id === this.#host.id || this.#supporters.has(id)).length > voters.length;
  }

  #become(role: RaftRole, leader: string | undefined): void {
    this.role = role;
    this.leader = leader;
    this.#supporters.clear();
    this.#restartTimer();
    this.#host.changed();
  }

  /** §5.2: random timeouts keep candidates apart. */
  #restartTimer(): void {
    const ticks = this.#host.electionTicks();
    this.#elapsed = 0;
    this.#timeout = ticks + this.#host.random.int(this.#spreadTicks);
  }
}

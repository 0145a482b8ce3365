// One member of a Raft group, as a pure state machine. Messages, ticks and completed writes go in.
// After each of them the owner calls `takeOutput` and does what it says.

import { assert, type Random } from '../../common/index.ts';
import { Election } from './election.ts';
import { Leadership } from './leadership.ts';
import { RaftLog } from './raft-log.ts';
import type { Append, Ballot, Entry, Envelope, Members, Message, Saved, Snapshot, Write } from './types.ts';

export interface RaftOptions {
  readonly id: string;
  readonly random: Pick<Random, 'int'>;
  /**
   * A leader sends a heartbeat at every tick. A follower campaigns after a random number of ticks without a heartbeat,
   * between this many and twice as many.
   */
  readonly electionTicks: number;
  readonly entriesPerAppend: number;
}

export interface Output {
  /** The owner makes this write durable, and then calls `written`. There is no other write until then. */
  readonly write: Write | undefined;
  readonly messages: readonly Envelope[];
  /** Replace the state with this, before `committed` is applied. */
  readonly restore: Snapshot | undefined;
  readonly committed: readonly Entry[];
  /** Once `committed` is applied, this term's reads up to this number may be answered. */
  readonly confirmedRead: number;
}

export class RaftNode {
  readonly election: Election;
  readonly log: RaftLog;
  readonly #options: RaftOptions;
  #leadership: Leadership | undefined;
  #applied = -1;
  #ballotHandedOut: Ballot;
  #outbox: Envelope[] = [];
  /** Figure 2: votes and replies leave only after the state that they describe is durable. */
  #held: Envelope[] = [];
  /** The messages that wait for the write under way; undefined if there is none. */
  #writing: Envelope[] | undefined;

  constructor(options: RaftOptions, saved: Saved) {
    const log = new RaftLog(saved);
    this.#options = options;
    this.log = log;
    this.#ballotHandedOut = saved.ballot;
    this.election = new Election(
      {
        id: options.id,
        random: options.random,
        electionTicks: () => options.electionTicks,
        voters: () => Object.keys(this.members),
        lastEntry: () => log.last,
        mayLead: () => this.#mayLead(),
        askForVote: (to, request) => this.#sendWhenDurable(to, request),
        changed: () => this.#roleChanged(),
      },
      saved.ballot,
    );
  }

  get members(): Members {
    return this.log.membership().members;
  }

  tick(): void {
    this.election.tick();
    this.#leadership?.tick();
  }

  receive(from: string, message: Message): void {
    const { election } = this;
    switch (message.type) {
      case 'vote':
        this.#sendWhenDurable(from, election.vote(from, message));
        break;
      case 'voted':
        election.voted(from, message);
        break;
      case 'accepted':
        this.#answered(from, message.term)?.accepted(from, message);
        break;
      case 'rejected':
        this.#answered(from, message.term)?.rejected(from, message);
        break;
      case 'append':
        this.#sendWhenDurable(from, election.follow(from, message.term) ? this.#append(message) : this.#termIsOver());
        break;
      case 'snapshot':
        if (election.follow(from, message.term)) this.#sendWhenDurable(from, this.#install(message.snapshot));
        break;
    }
  }

  /** Returns the new entry, or undefined if this member takes no commands now. */
  propose(command: string): Entry | undefined {
    return this.#add({ command });
  }

  /** Thesis §4.1: one member comes or goes at a time, and only after the change before it is committed. */
  changeMembers(members: Members): Entry | undefined {
    if (this.log.membership().index > this.log.commit) return undefined;
    if (Object.keys(members).length === 0 || differingMembers(this.members, members).length > 1) return undefined;
    return this.#add({ members });
  }

  /** Returns the number to wait for in `Output.confirmedRead`, or undefined if this member does not lead. */
  startRead(): number | undefined {
    return this.#leadership?.startRead();
  }

  /** §7: replaces all entries that were handed out as committed with the state that they led to. */
  compact(state: string): void {
    const index = this.#applied;
    if (index <= this.log.snapshot.index) return;
    this.log.install({ index, term: this.log.termAt(index)!, members: this.log.membership(index).members, state });
  }

  written(): void {
    this.#outbox.push(...(this.#writing ?? []));
    this.#writing = undefined;
    this.log.written();
    this.#leadership?.advanceCommit();
  }

  takeOutput(): Output {
    const { log } = this;
    if (this.#leadership !== undefined && !this.#mayLead()) this.election.stepDown();
    const write = this.#nextWrite();
    assert(this.#applied <= log.commit, 'only committed Raft entries are applied');
    const restore = this.#applied < log.snapshot.index ? log.snapshot : undefined;
    const committed = log.after(restore?.index ?? this.#applied, log.commit);
    this.#applied = log.commit;
    const confirmedRead = this.#leadership?.confirmedRead ?? 0;
    return { write, messages: this.#outbox.splice(0), restore, committed, confirmedRead };
  }

  #nextWrite(): Write | undefined {
    const { ballot } = this.election;
    if (ballot === this.#ballotHandedOut && !this.log.hasUnsaved) {
      (this.#writing ?? this.#outbox).push(...this.#held.splice(0));
      return undefined;
    }
    if (this.#writing !== undefined) return undefined;
    this.#writing = this.#held.splice(0);
    this.#ballotHandedOut = ballot;
    return { ballot, ...this.log.takeUnsaved() };
  }

  /** Thesis §4.2.2: a removed member may be needed as leader until its removal is committed. */
  #mayLead(): boolean {
    const { index, members } = this.log.membership();
    return Object.hasOwn(members, this.#options.id) || index > this.log.commit;
  }

  #roleChanged(): void {
    this.#leadership = undefined;
    if (this.election.role !== 'leader') return;
    const { id, entriesPerAppend } = this.#options;
    const send = (to: string, message: Message) => this.#outbox.push({ from: id, to, message });
    this.#leadership = new Leadership({ id, term: this.election.term, log: this.log, entriesPerAppend, send });
    // §8: the first entry of a term changes nothing. Since it is a list of members, it also blocks membership changes
    // until it is committed.
    this.#add({ members: this.members });
  }

  #add(content: Pick<Entry, 'command' | 'members'>): Entry | undefined {
    if (this.#leadership === undefined) return undefined;
    const entry = { index: this.log.last.index + 1, term: this.election.term, ...content };
    this.log.add(entry);
    this.#leadership.replicate();
    return entry;
  }

  #answered(from: string, term: number): Leadership | undefined {
    this.election.observe(term);
    if (term < this.election.term) return undefined;
    this.election.answeredBy(from);
    return this.#leadership;
  }

  /** §5.3: takes the leader's entries if this log has the entry before them. */
  #append({ term, prevIndex, prevTerm, entries, commit, read }: Append): Message {
    const { log } = this;
    assert(this.#leadership === undefined, 'a Raft leader never truncates its own log');
    if (prevIndex < log.commit) return { type: 'accepted', term, index: log.commit, read };
    if (log.termAt(prevIndex) !== prevTerm) {
      const hintIndex = log.lastPossibleMatch(prevIndex, prevTerm);
      return { type: 'rejected', term, prevIndex, hintIndex, hintTerm: log.termAt(hintIndex) ?? 0 };
    }
    for (const entry of entries) log.add(entry);
    const index = prevIndex + entries.length;
    log.commit = Math.max(log.commit, Math.min(commit, index));
    return { type: 'accepted', term, index, read };
  }

  #install(snapshot: Snapshot): Message {
    if (snapshot.index > this.log.commit) this.log.install(snapshot);
    return { type: 'accepted', term: this.election.term, index: this.log.commit, read: 0 };
  }

  /** §5.1: tells an old leader the current term, and promises nothing. */
  #termIsOver(): Message {
    return { type: 'voted', term: this.election.term, pre: false, granted: false };
  }

  #sendWhenDurable(to: string, message: Message): void {
    this.#held.push({ from: this.#options.id, to, message });
  }
}

/** Returns the ids that only one of the two has. */
export function differingMembers(a: Members, b: Members): string[] {
  return Object.keys({ ...a, ...b }).filter((id) => Object.hasOwn(a, id) !== Object.hasOwn(b, id));
}

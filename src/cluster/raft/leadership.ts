// Does the work of a leader in one term: it copies its log to the followers, commits, and confirms reads.

import { majorityValue } from './election.ts';
import type { RaftLog } from './raft-log.ts';
import type { Accepted, Message, Rejected } from './types.ts';

/** This many appends may be on their way to one follower. */
const PIPELINE_DEPTH = 8;

interface Follower {
  /** The last entry that was sent, or the one that the next probe asks about. */
  sent: number;
  matched: number;
  /** True while it is not known where the logs diverge. Only one append is in flight during that time. */
  probing: boolean;
  read: number;
}

export interface LeadershipOptions {
  readonly id: string;
  readonly term: number;
  readonly log: RaftLog;
  readonly entriesPerAppend: number;
  send(to: string, message: Message): void;
}

export class Leadership {
  readonly #options: LeadershipOptions;
  readonly #log: RaftLog;
  readonly #followers = new Map<string, Follower>();
  #read = 0;

  constructor(options: LeadershipOptions) {
    this.#options = options;
    this.#log = options.log;
  }

  /** §8: a new leader knows what is committed only once an entry of its own term is committed. */
  get isEstablished(): boolean {
    return this.#log.termAt(this.#log.commit) === this.#options.term;
  }

  /**
   * §8: returns the latest read that is confirmed, which means that a majority has followed this leader after the read
   * began.
   */
  get confirmedRead(): number {
    return this.isEstablished ? this.#majority('read', this.#read) : 0;
  }

  startRead(): number {
    this.#read++;
    this.#heartbeat();
    return this.#read;
  }

  tick(): void {
    this.#heartbeat();
  }

  /** Called after an entry has been added. */
  replicate(): void {
    const { members } = this.#log.membership();
    for (const id of this.#followers.keys()) if (!Object.hasOwn(members, id)) this.#followers.delete(id);
    for (const [id, follower] of this.#followers) this.#fillPipeline(id, follower);
    for (const id of Object.keys(members)) {
      if (id === this.#options.id || this.#followers.has(id)) continue;
      const follower = { sent: this.#log.last.index - 1, matched: 0, probing: true, read: 0 };
      this.#followers.set(id, follower);
      this.#append(id, follower);
    }
  }

  accepted(id: string, { index, read }: Accepted): void {
    const follower = this.#followers.get(id);
    if (follower === undefined || index > this.#log.last.index) return;
    follower.read = Math.max(follower.read, read);
    follower.matched = Math.max(follower.matched, index);
    if (index >= follower.sent) {
      follower.sent = index;
      follower.probing = false;
    }
    this.advanceCommit();
    this.#fillPipeline(id, follower);
  }

  rejected(id: string, { prevIndex, hintIndex, hintTerm }: Rejected): void {
    const follower = this.#followers.get(id);
    if (follower === undefined || (follower.probing && prevIndex !== follower.sent)) return;
    follower.probing = true;
    follower.sent = this.#log.lastPossibleMatch(hintIndex, hintTerm);
    // A follower whose disk has lost entries gets them again.
    follower.matched = Math.min(follower.matched, follower.sent);
    this.#append(id, follower);
  }

  advanceCommit(): void {
    const log = this.#log;
    // Thesis §10.2.1: the leader writes while it sends, and counts toward a majority only for entries that are on its
    // own disk.
    const index = this.#majority('matched', log.durable);
    // §5.4.2: a majority of copies commits an entry only if it is of the leader's own term.
    if (index > log.commit && log.termAt(index) === this.#options.term) log.commit = index;
  }

  #majority(field: 'matched' | 'read', own: number): number {
    const ids = Object.keys(this.#log.membership().members);
    return majorityValue(ids.map((id) => (id === this.#options.id ? own : (this.#followers.get(id)?.[field] ?? 0))));
  }

  #heartbeat(): void {
    for (const [id, follower] of this.#followers) this.#append(id, follower, 0);
  }

  /** Thesis §10.2.2: appends follow each other without waiting for replies. */
  #fillPipeline(id: string, follower: Follower): void {
    const limit = Math.min(this.#log.last.index, follower.matched + PIPELINE_DEPTH * this.#options.entriesPerAppend);
    while (!follower.probing && follower.sent < limit) this.#append(id, follower);
  }

  #append(id: string, follower: Follower, count = this.#options.entriesPerAppend): void {
    const { term, send, log } = this.#options;
    const prevIndex = follower.sent;
    const prevTerm = log.termAt(prevIndex);
    if (prevTerm === undefined) {
      // §7: the entries that it needs are gone. If the snapshot is lost, the next heartbeat is rejected.
      follower.sent = log.snapshot.index;
      follower.probing = true;
      send(id, { type: 'snapshot', term, snapshot: log.snapshot });
      return;
    }
    const entries = log.after(prevIndex, prevIndex + count);
    if (!follower.probing) follower.sent += entries.length;
    send(id, { type: 'append', term, prevIndex, prevTerm, entries, commit: log.commit, read: this.#read });
  }
}

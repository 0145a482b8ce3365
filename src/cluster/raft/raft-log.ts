// A member's log in memory: a snapshot, the entries after it, and how much of that is on disk.

import { assert } from '../../common/index.ts';
import type { Entry, Members, Saved, Snapshot, Write } from './types.ts';

/** Returns the state that a member of a new group starts from. */
export function firstSaved(members: Members, state: string): Saved {
  return { ballot: { term: 0 }, snapshot: { index: 0, term: 0, members, state }, entries: [] };
}

export function afterWrite(saved: Saved, { ballot, snapshot, entries }: Write): Saved {
  if (snapshot !== undefined) return { ballot, snapshot, entries };
  const from = entries[0]?.index ?? Number.POSITIVE_INFINITY;
  return { ...saved, ballot, entries: [...saved.entries.filter(({ index }) => index < from), ...entries] };
}

export class RaftLog {
  snapshot: Snapshot;
  /** The last entry that is on disk. */
  durable: number;
  #entries: Entry[];
  #commit: number;
  /** The index of the last entry that is on disk or in the write under way. */
  #handedOut: number;
  #snapshotHandedOut: Snapshot;

  constructor(saved: Saved) {
    this.snapshot = this.#snapshotHandedOut = saved.snapshot;
    this.#entries = [...saved.entries];
    this.#commit = saved.snapshot.index;
    this.durable = this.#handedOut = this.last.index;
  }

  /** Returns the index of the last entry that is known to be committed. */
  get commit(): number {
    return this.#commit;
  }

  set commit(index: number) {
    assert(index >= this.#commit, 'the Raft commit index never falls');
    assert(index <= this.last.index, 'the Raft commit index never passes the end of the log');
    this.#commit = index;
  }

  get last(): Entry | Snapshot {
    return this.#entries.at(-1) ?? this.snapshot;
  }

  /** Thesis §4.1: the newest list of members in the log is in effect, whether it is committed or not. */
  membership(upTo: number = this.last.index): { readonly index: number; readonly members: Members } {
    const entry = this.#entries.findLast(({ index, members }) => index <= upTo && members !== undefined);
    return entry?.members === undefined ? this.snapshot : { index: entry.index, members: entry.members };
  }

  termAt(index: number): number | undefined {
    return index === this.snapshot.index ? this.snapshot.term : this.#entries[index - this.snapshot.index - 1]?.term;
  }

  /** Returns the entries after `index`, up to and including `upTo`. */
  after(index: number, upTo: number = this.last.index): Entry[] {
    return this.#entries.slice(index - this.snapshot.index, upTo - this.snapshot.index);
  }

  /** §5.3: the last index that could match a log which has `term` at `index`. This skips whole terms at once. */
  lastPossibleMatch(index: number, term: number): number {
    let at = Math.min(index, this.last.index);
    while ((this.termAt(at) ?? 0) > term) at--;
    return at;
  }

  /** §5.3: an entry that is already here stays. One that conflicts goes, with all after it. */
  add(entry: Entry): void {
    if (this.termAt(entry.index) === entry.term) return;
    assert(entry.index > this.#commit, 'a committed Raft entry is never truncated');
    this.#entries.length = entry.index - this.snapshot.index - 1;
    this.#entries.push(entry);
    this.#unsavedAfter(entry.index - 1);
  }

  /** §7: the entries after a snapshot stay if the log contains the snapshot's last entry. */
  install(snapshot: Snapshot): void {
    const continues = this.termAt(snapshot.index) === snapshot.term;
    assert(continues || snapshot.index > this.#commit, 'a Raft snapshot never replaces newer committed entries');
    if (!continues) this.#unsavedAfter(this.commit);
    this.#entries = continues ? this.after(snapshot.index) : [];
    this.snapshot = snapshot;
    this.commit = Math.max(this.commit, snapshot.index);
  }

  get hasUnsaved(): boolean {
    return this.#handedOut < this.last.index || this.#snapshotHandedOut !== this.snapshot;
  }

  takeUnsaved(): Omit<Write, 'ballot'> {
    const snapshot = this.#snapshotHandedOut === this.snapshot ? undefined : this.snapshot;
    const entries = this.after(snapshot?.index ?? this.#handedOut);
    this.#snapshotHandedOut = this.snapshot;
    this.#handedOut = this.last.index;
    return { snapshot, entries };
  }

  written(): void {
    this.durable = this.#handedOut;
  }

  #unsavedAfter(index: number): void {
    this.#handedOut = Math.min(this.#handedOut, index);
    this.durable = Math.min(this.durable, index);
  }
}
